//go:build compat

package compat

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/template"

	"github.com/google/go-cmp/cmp"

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

var update = flag.Bool("update", false, "rewrite the lists of released flags")

// flagList returns the path of the file that lists what a release added to the flags of earlier releases.
func flagList(released *build) string {
	return filepath.Join("testdata", "flags", released.commit[:7]+".txt")
}

func TestFlags(t *testing.T) {
	t.Parallel()
	after := listFlags(t, current)
	forEachRelease(t, func(t *testing.T, released *build) {
		promised := slices.Collect(strings.Lines(string(testkit.ReadFile(t, flagList(released)))))
		checkKept(t, promised, after)
	})
}

// The lists spare CI from compiling three programs of every release.
func TestFlagListsMatchTheReleases(t *testing.T) {
	if !*update {
		testkit.SoakOnly(t)
	}
	t.Parallel()
	seen := map[string]bool{}
	for _, released := range releases {
		var added strings.Builder
		for _, line := range listFlags(t, released) {
			unused := released == releases[0] && unusedDefault.MatchString(line)
			if !seen[line] && !unused {
				seen[line] = true
				added.WriteString(line)
			}
		}
		if *update {
			testkit.Must(t, os.WriteFile(flagList(released), []byte(added.String()), 0o644))
		}
		if diff := cmp.Diff(string(testkit.ReadFile(t, flagList(released))), added.String()); diff != "" {
			t.Errorf("%s differs from the release (-got +want):\n%s", flagList(released), diff)
		}
	}
}

// listFlags returns a sorted line for each command and each property of a flag, for all programs of a build.
func listFlags(t *testing.T, b *build) (lines []string) {
	t.Helper()
	tmpl, err := template.ParseFiles("testdata/flags.go.tmpl")
	testkit.Must(t, err)
	for _, p := range flagProbes {
		dir := p.Dir
		if b.hasDir(p.FormerDir) {
			dir = p.FormerDir
		}
		lines = slices.AppendSeq(lines, strings.Lines(p.run(t, b, dir, p.source(t, tmpl, dir))))
	}
	slices.Sort(lines)
	return lines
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
	// The empty environment keeps defaults such as $HOME/.kube/cache independent of the user.
	out := proc.Runner{Dir: b.dir, Env: release.BuildEnv}.Run(t, "go", "run", "-overlay", overlay, "-exec", "env -i", "./cmd/"+p.Program)
	if !strings.Contains(out, " default ") {
		t.Fatalf("the probe listed no flags:\n%s", out)
	}
	return out
}
