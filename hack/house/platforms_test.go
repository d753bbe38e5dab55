package house

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"testing"

	"golang.org/x/tools/go/packages"

	"felix.dev/felix/internal/testkit"
)

// A cross-compilation takes minutes, so this test only checks types. `make dist` builds the binaries.
func TestCommandsTypeCheckOnOtherPlatforms(t *testing.T) {
	testkit.Long(t)
	watch(t)
	fset, parsed := token.NewFileSet(), map[string]*ast.File{}
	for goos, arch := range map[string]string{"windows": "amd64", "darwin": "arm64"} {
		commands, err := packages.Load(&packages.Config{
			Mode: packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedDeps | packages.NeedModule,
			Dir:  root(t), Env: append(os.Environ(), "GOOS="+goos, "GOARCH="+arch, "CGO_ENABLED=0"),
		}, "./cmd/felix", "./cmd/kubectl-felix")
		if err != nil || len(commands) != 2 {
			t.Fatalf("load the commands for %s: got %d packages and error %v, want 2", goos, len(commands), err)
		}
		report := func(err error) { t.Errorf("%s/%s: %v", goos, arch, err) }
		for p := range packages.Postorder(commands) {
			for _, err := range p.Errors {
				report(err)
			}
			dependency := p.Module == nil || !p.Module.Main
			var files []*ast.File
			for _, path := range p.GoFiles {
				if parsed[path] == nil {
					parsed[path] = parseSource(t, fset, path, dependency)
				}
				files = append(files, parsed[path])
			}
			cfg := types.Config{Importer: checkedImports(p.Imports), Sizes: types.SizesFor("gc", arch), IgnoreFuncBodies: dependency, Error: report}
			if p.Types = types.Unsafe; p.PkgPath != "unsafe" {
				p.Types, _ = cfg.Check(p.PkgPath, fset, files, nil) // cfg.Error receives every error
			}
		}
	}
}

// parseSource parses a Go file. Dropping the function bodies saves memory.
func parseSource(t *testing.T, fset *token.FileSet, path string, dropBodies bool) *ast.File {
	t.Helper()
	file, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, decl := range file.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && dropBodies && f.Body != nil {
			f.Body.List = nil
		}
	}
	return file
}

// checkedImports is a types.Importer for packages that have been type-checked.
type checkedImports map[string]*packages.Package

func (c checkedImports) Import(path string) (*types.Package, error) {
	if p := c[path]; p != nil {
		return p.Types, nil
	}
	return nil, os.ErrNotExist
}
