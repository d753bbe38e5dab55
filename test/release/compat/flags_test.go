//go:build compat

package compat

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/template"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
	"felix.dev/felix/test/release/release"
)

// flagProbe describes how to reach a program's flag definitions. Reading them directly makes the check independent
// of the help text, and includes hidden flags, aliases and defaults.
type flagProbe struct {
	Program   string
	Dir       string
	FormerDir string // the package's directory before 0.5.0
	Call      string
}

var flagProbes = []flagProbe{
	{"felix", "internal/cli/felix", "cmd/felix/internal/cli", `probeCommand("felix", newRoot(Env{Stdout: os.Stdout}))`},
	{"kubectl-felix", "internal/cli/kubectl", "cmd/kubectl-felix/internal/cli", `probeCommand("kubectl felix", newRoot(Env{Stdout: os.Stdout, Getenv: os.Getenv}))`},
	{
		"felix-operator", "cmd/felix-operator", "cmd/felix-operator",
		`probeFlags("felix-operator", new(options).flags()); probeFlags("felix-operator "+applyCommand, new(applyOptions).flags())`,
	},
}

// unusedDefault matches defaults that the first release showed in its help but never applied: "stream update" changes
// only the settings that are given.
var unusedDefault = regexp.MustCompile(`^felix stream update --(fsync|on-full|retain-on-full|shards) default `)

func TestFlags(t *testing.T) {
	t.Parallel()
	tmpl, err := template.ParseFiles("testdata/flags.go.tmpl")
	testkit.Must(t, err)
	for _, p := range flagProbes {
		t.Run(p.Program, func(t *testing.T) {
			after := strings.Split(p.run(t, current, p.Dir, p.source(t, tmpl, p.Dir)), "\n")
			forEachRelease(t, func(t *testing.T, released *build) {
				dir := p.Dir
				if released.hasDir(p.FormerDir) {
					dir = p.FormerDir
				}
				source := p.source(t, tmpl, dir)
				before, err := release.Cached(released.commit, fmt.Sprintf("flags-%.8x", sha256.Sum256(source)), func(path string) error {
					return os.WriteFile(path, []byte(p.run(t, released, dir, source)), 0o644)
				})
				testkit.Must(t, err)
				promised := strings.Split(string(testkit.ReadFile(t, before)), "\n")
				if released == releases[0] {
					promised = slices.DeleteFunc(promised, unusedDefault.MatchString)
				}
				checkKept(t, promised, after)
			})
		})
	}
}

// source returns the probe as a file of the package in dir.
func (p flagProbe) source(t *testing.T, tmpl *template.Template, dir string) []byte {
	t.Helper()
	name := filepath.Base(dir)
	if dir == "cmd/"+p.Program {
		name = "main"
	}
	var source bytes.Buffer
	testkit.Must(t, tmpl.Execute(&source, map[string]string{"Package": name, "Call": p.Call}))
	return source.Bytes()
}

// run adds source to the program through a build overlay, which leaves the tree unchanged, and returns its output.
func (p flagProbe) run(t *testing.T, b *build, packageDir string, source []byte) string {
	t.Helper()
	dir := t.TempDir()
	probe, overlay := filepath.Join(dir, "probe.go"), filepath.Join(dir, "overlay.json")
	replace, err := json.Marshal(map[string]map[string]string{
		"Replace": {filepath.Join(b.dir, packageDir, "zz_probe.go"): probe},
	})
	testkit.Must(t, err)
	testkit.Must(t, os.WriteFile(probe, source, 0o644))
	testkit.Must(t, os.WriteFile(overlay, replace, 0o644))
	compiling.Lock()
	defer compiling.Unlock()
	// The empty environment keeps defaults such as $HOME/.kube/cache independent of the user.
	out := proc.Runner{Dir: b.dir, Env: release.BuildEnv}.Run(t, "go", "run", "-overlay", overlay, "-exec", "env -i", "./cmd/"+p.Program)
	if !strings.Contains(out, " default ") {
		t.Fatalf("the probe listed no flags:\n%s", out)
	}
	return out
}
