package house

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// tracked returns every file that git tracks or would add, relative to the repository root.
func tracked(t *testing.T) []string {
	t.Helper()
	out := command(t, "git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 })
}

// read returns a file of the repository, or nil if it is deleted but still in git's index.
func read(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root(t), path))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return text
}

func TestFileLength(t *testing.T) {
	var files []goFile
	for _, path := range tracked(t) {
		if filepath.Ext(path) != ".go" {
			continue
		}
		text := read(t, path)
		header, _, _ := strings.Cut("\n"+string(text), "\npackage ") // a build constraint may precede the tag
		files = append(files, goFile{
			path:      path,
			lines:     bytes.Count(text, []byte("\n")),
			generated: strings.Contains(header, "\n"+generatedTag),
		})
	}
	failed, listed := checkFileLengths(files)
	for _, f := range listed {
		t.Logf("%s: more than %d needs a reason in review", f, reviewLimit)
	}
	for _, f := range failed {
		t.Error(f)
	}
}

func TestTooLong(t *testing.T) {
	failed, listed := checkFileLengths([]goFile{
		{path: "short.go", lines: 600},
		{path: "long.go", lines: 601},
		{path: "longest.go", lines: 1000},
		{path: "over.go", lines: 1001},
		{path: "generated.go", lines: 5000, generated: true},
		{path: "some_test.go", lines: 1500},
		{path: "over_test.go", lines: 1501},
	})
	if diff := cmp.Diff(failed, []string{"over.go has 1001 lines, the limit is 1000", "over_test.go has 1501 lines, the limit is 1500"}); diff != "" {
		t.Errorf("failed (-got +want)\n%s", diff)
	}
	if diff := cmp.Diff(listed, []string{"long.go has 601 lines", "longest.go has 1000 lines"}); diff != "" {
		t.Errorf("listed (-got +want)\n%s", diff)
	}
}

// No file may contain a path or host that is specific to one environment.
func TestNoHostSpecificPaths(t *testing.T) {
	// The strings are split, so that this file passes its own check.
	forbidden := []string{"/work" + "/main", "/work" + "/shared", "/tmp" + "/felix/", "proxy." + "golang.org", "pypi." + "org", "registry.npmjs" + ".org"}
	for _, path := range tracked(t) {
		text := read(t, path)
		for _, f := range forbidden {
			if before, _, found := bytes.Cut(text, []byte(f)); found {
				t.Errorf("%s:%d names %q", path, 1+bytes.Count(before, []byte("\n")), f)
			}
		}
	}
}
