package house

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"felix.dev/felix/internal/testkit"
)

// A stale binary would report the results of code that no longer exists.
func TestLinkCacheReusesOnlyUnchangedBinaries(t *testing.T) {
	testkit.Long(t)
	script, err := filepath.Abs("../linkcache.sh")
	if err != nil {
		t.Fatal(err)
	}
	cache := filepath.Join(t.TempDir(), "link cache")

	// run tests a package whose dependency returns word, and returns the only cached binary.
	run := func(word string) os.FileInfo {
		t.Helper()
		module := t.TempDir()
		err := os.CopyFS(module, fstest.MapFS{
			"go.mod": {Data: []byte("module example\ngo 1.24\n")},
			// The function is not inlined, so the test's own package compiles to the same object for every word.
			"dep/dep.go": {Data: fmt.Appendf(nil, "package dep\n//go:noinline\nfunc Word() string { return %q }\n", word)},
			"word_test.go": {Data: []byte(`package example
import ("example/dep"; "testing")
func TestWord(t *testing.T) { t.Log("word:", dep.Word()) }
`)},
		})
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), "go", "test", "-trimpath", "-vet=off", "-count=1", "-v",
			"-ldflags=-buildid=constant", "-toolexec", "'"+script+"' '"+cache+"'", ".")
		cmd.Dir = module
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "word: "+word) {
			t.Fatalf("go test returned %v, want a pass that logs %q:\n%s", err, word, out)
		}
		entries, err := filepath.Glob(filepath.Join(cache, "*", "*"))
		if err != nil || len(entries) != 1 {
			t.Fatalf("cached binaries: %q, %v; want one", entries, err)
		}
		info, err := os.Stat(entries[0])
		if err != nil {
			t.Fatal(err)
		}
		return info
	}

	first := run("one")
	if again := run("one"); !again.ModTime().Equal(first.ModTime()) {
		t.Error("an unchanged test binary was linked again")
	}
	if changed := run("two"); changed.Name() == first.Name() {
		t.Error("a changed dependency kept the binary's key")
	}
}
