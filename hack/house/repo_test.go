package house

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "rewrite the layer table and the lists of exported names")

// expectFile compares a file of the repository with the text that is derived from the source.
func expectFile(t *testing.T, name, want string) {
	t.Helper()
	path := filepath.Join(root(t), name)
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(strings.Split(string(read(t, name)), "\n"), strings.Split(want, "\n")); diff != "" {
		t.Errorf("%s (-got +want):\n%s\nIf the change is intended, run: go test ./hack/house -run %s -update", name, diff, t.Name())
	}
}

// root returns the repository's root directory.
func root(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// watch reads every directory of the repository to invalidate the test cache. `go test` tracks only the files that the
// test itself reads, not those that child processes read.
func watch(t *testing.T) {
	t.Helper()
	err := filepath.WalkDir(root(t), func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && strings.HasPrefix(d.Name(), ".git") {
			return fs.SkipDir
		}
		if errors.Is(err, fs.ErrNotExist) { // another test's temporary directory
			return nil
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// command runs a program in the repository root and returns its output.
func command(t *testing.T, name string, args ...string) []byte {
	t.Helper()
	watch(t)
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = root(t)
	var errOut bytes.Buffer
	cmd.Stderr = &errOut
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, errOut.String())
	}
	return out
}

// listed contains the fields of `go list -json` that the tests need, which are more than pkg has.
type listed struct {
	pkg
	Dir                                string
	GoFiles, TestGoFiles, XTestGoFiles []string
}

// list returns the packages that match the patterns.
func list(t *testing.T, args ...string) []listed {
	t.Helper()
	fields := "-json=ImportPath,Standard,Imports,Dir,GoFiles,TestGoFiles,XTestGoFiles"
	decoder := json.NewDecoder(bytes.NewReader(command(t, "go", append([]string{"list", "-e", fields}, args...)...)))
	var packages []listed
	for {
		var p listed
		switch err := decoder.Decode(&p); {
		case errors.Is(err, io.EOF):
			return packages
		case err != nil:
			t.Fatalf("go list: %v", err)
		}
		packages = append(packages, p)
	}
}
