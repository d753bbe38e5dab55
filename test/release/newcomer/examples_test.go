//go:build newcomer

package newcomer

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit"
)

// TestExamples runs the examples of each page in an empty directory, and compares their output with the page's.
func TestExamples(t *testing.T) {
	bin, err := filepath.Abs(filepath.Join(root, "bin"))
	testkit.Must(t, err)
	pages, err := fs.Glob(os.DirFS(root), "docs/*/*.md")
	testkit.Must(t, err)
	for _, page := range pages {
		paths, err := parse(readFile(t, page))
		if err != nil {
			t.Errorf("%s:%v", page, err)
		}
		if blocks := paths[Example]; len(blocks) > 0 {
			t.Run(filepath.Base(page), func(t *testing.T) { runExamples(t, bin, blocks) })
		}
	}
}

func runExamples(t *testing.T, bin string, blocks []Block) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	home := t.TempDir()
	env := append(cleanEnv(), "PATH="+bin+":"+os.Getenv("PATH"), "HOME="+home, "XDG_CONFIG_HOME="+home)
	printed, err := Shell{Dir: t.TempDir(), Env: env, Ready: isServing}.Run(ctx, blocks)
	testkit.Must(t, err)
	compared := false
	for i, b := range blocks {
		if compared = compared || b.Output != ""; b.Output != "" && !b.Shows(printed[i]) {
			t.Errorf("run the block at line %d:\n%sgot:\n%s\nwant:\n%s", b.Line, b.Text, printed[i], b.Output)
		}
	}
	if !compared {
		t.Errorf("read the page: got no output block, want one of:\n%s", strings.Join(printed, "---\n"))
	}
}

func isServing(printed string) bool { return strings.Contains(printed, " is serving.") }
