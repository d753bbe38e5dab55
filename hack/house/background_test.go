package house

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit"
)

// A component without a tracker reports no failures, which no other test would notice. If a struct has the field
// Background, each of the broker's literals that sets Log must therefore also set Background.
func TestComponentsWithALoggerHaveATracker(t *testing.T) {
	positions := token.NewFileSet()
	var tracked []string                  // types with the field
	untracked := map[string][]token.Pos{} // literals with Log and without Background, by type
	for name := range strings.FieldsSeq(string(command(t, "git", "ls-files", "broker/*.go", "internal/format/*.go", ":!*_test.go"))) {
		source := read(t, name)
		if !bytes.Contains(source, []byte("Log:")) && !bytes.Contains(source, []byte("background.Tracker")) {
			continue
		}
		file, err := parser.ParseFile(positions, name, source, parser.SkipObjectResolution)
		testkit.Must(t, err)
		for node := range ast.Preorder(file) {
			switch n := node.(type) {
			case *ast.TypeSpec:
				if strings.Contains(types.ExprString(n.Type), "Background *background.Tracker") {
					tracked = append(tracked, qualifiedType(file, n.Name))
				}
			case *ast.CompositeLit:
				if n.Type != nil && setsField(n, "Log") && !setsField(n, "Background") {
					typ := qualifiedType(file, n.Type)
					untracked[typ] = append(untracked[typ], n.Pos())
				}
			}
		}
	}
	if !slices.Contains(tracked, "wal.Config") {
		t.Errorf("types with a tracker: got %v, want wal.Config among them", tracked)
	}
	for _, typ := range tracked {
		for _, pos := range untracked[typ] {
			t.Errorf("%s: got a %s with Log only, want Background too", positions.Position(pos), typ)
		}
	}
}

// qualifiedType returns the name of a type that file mentions, with the name of its package.
func qualifiedType(file *ast.File, typ ast.Expr) string {
	if local, ok := typ.(*ast.Ident); ok {
		return file.Name.Name + "." + local.Name
	}
	return types.ExprString(typ)
}

func setsField(literal *ast.CompositeLit, name string) bool {
	return slices.ContainsFunc(literal.Elts, func(e ast.Expr) bool {
		pair, ok := e.(*ast.KeyValueExpr)
		return ok && types.ExprString(pair.Key) == name
	})
}
