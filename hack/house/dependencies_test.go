package house

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// row matches the module in a table row of docs/internals/dependencies.md.
var row = regexp.MustCompile("(?m)^\\| `([^` ]+)`")

// docs/internals/dependencies.md lists exactly the direct requirements.
func TestDependencies(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root(t), "docs", "internals", "dependencies.md"))
	if err != nil {
		t.Fatal(err)
	}
	documented := map[string]bool{}
	for _, m := range row.FindAllSubmatch(text, -1) {
		if documented[string(m[1])] {
			t.Errorf("docs/internals/dependencies.md has two lines for %s", m[1])
		}
		documented[string(m[1])] = true
	}

	required := map[string]bool{}
	for _, file := range []string{"go.mod", "hack/tools/go.mod", "hack/kubetools/go.mod", "hack/charttools/go.mod", "hack/image/go.mod"} {
		var mod struct {
			Require []struct {
				Path     string
				Indirect bool
			}
			Tool []struct{ Path string }
		}
		if err := json.Unmarshal(command(t, "go", "mod", "edit", "-json", file), &mod); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		for _, r := range mod.Require {
			// The module of a tool counts as a direct requirement.
			tool := slices.ContainsFunc(mod.Tool, func(t struct{ Path string }) bool { return within(t.Path, r.Path) })
			if r.Indirect && !tool {
				continue
			}
			if !documented[r.Path] {
				t.Errorf("%s requires %s, and docs/internals/dependencies.md has no line for it: what for, what else was considered, licence", file, r.Path)
			}
			required[r.Path] = true
		}
	}
	for path := range documented {
		if !required[path] {
			t.Errorf("docs/internals/dependencies.md has a line for %s, which nothing requires directly", path)
		}
	}
}

// within reports whether a package path is in a module.
func within(path, module string) bool {
	return path == module || len(path) > len(module) && path[:len(module)] == module && path[len(module)] == '/'
}
