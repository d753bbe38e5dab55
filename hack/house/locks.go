package house

import (
	"go/ast"
	"regexp"
	"slices"
)

// lockRow matches the lock name in a table row of docs/internals/locks.md.
var lockRow = regexp.MustCompile("(?m)^\\| `([^` ]+)`")

// listedLocks returns the locks of docs/internals/locks.md in the order listed.
func listedLocks(text []byte) []string {
	var names []string
	for _, m := range lockRow.FindAllSubmatch(text, -1) {
		names = append(names, string(m[1]))
	}
	return names
}

// declaredLocks returns the mutexes that a file declares, as package.Type.field. The name of a mutex in an anonymous
// struct includes the enclosing field. An embedded mutex is named after its type.
func declaredLocks(f *ast.File, path string) []string {
	var names []string
	for _, d := range f.Decls {
		decl, ok := d.(*ast.GenDecl)
		if !ok {
			continue
		}
		for _, s := range decl.Specs {
			switch s := s.(type) {
			case *ast.TypeSpec:
				names = append(names, locksInType(s.Type, path+"."+s.Name.Name)...)
			case *ast.ValueSpec:
				for _, n := range s.Names {
					names = append(names, locksInType(s.Type, path+"."+n.Name)...)
				}
			}
		}
	}
	return names
}

func locksInType(t ast.Expr, name string) []string {
	switch t := t.(type) {
	case *ast.StarExpr:
		return locksInType(t.X, name)
	case *ast.SelectorExpr:
		if pkg, ok := t.X.(*ast.Ident); ok && (pkg.Name == "sync" || pkg.Name == "iolock") && slices.Contains([]string{"Mutex", "RWMutex"}, t.Sel.Name) {
			return []string{name}
		}
	case *ast.StructType:
		var names []string
		for _, f := range t.Fields.List {
			for _, n := range f.Names {
				names = append(names, locksInType(f.Type, name+"."+n.Name)...)
			}
			if sel, ok := f.Type.(*ast.SelectorExpr); ok && len(f.Names) == 0 {
				names = append(names, locksInType(sel, name+"."+sel.Sel.Name)...)
			}
		}
		return names
	}
	return nil
}
