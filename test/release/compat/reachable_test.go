//go:build compat

package compat

import (
	"go/types"
	"slices"
	"strings"
	"testing"
)

// A program cannot import an internal package, but it can use the members of a value that a public function returns.
// apidiff does not look into such types. The check starts at format version 8, whose release changed two earlier members.
func TestReachableMembersAreKept(t *testing.T) {
	t.Parallel()
	forEach(t, releasesFrom(8), func(t *testing.T, released *build) {
		w, after := memberWalk{t, map[types.Type]bool{}}, current.packageSet(t)
		for dir, before := range released.packageSet(t) {
			if strings.Contains(dir, "internal/") || after[dir] == nil { // TestGoAPI reports removed packages and names
				continue
			}
			for _, name := range before.Scope().Names() {
				if is := after[dir].Scope().Lookup(name); is != nil && is.Exported() {
					w.compare(dir+"."+name, before.Scope().Lookup(name).Type(), is.Type())
				}
			}
		}
	})
}

// memberWalk follows the same selectors through a released type and its current form.
type memberWalk struct {
	t    *testing.T
	seen map[types.Type]bool
}

func (w memberWalk) compare(path string, was, is types.Type) {
	was, is = types.Unalias(was), types.Unalias(is)
	if named, ok := was.(*types.Named); ok {
		if w.seen[was] || named.Obj().Pkg() == nil || !strings.HasPrefix(named.Obj().Pkg().Path(), module) {
			return
		}
		w.seen[was] = true
	}
	for _, member := range membersOf(was) {
		if isUnexported(member) {
			continue
		}
		if kept, _, _ := types.LookupFieldOrMethod(is, true, nil, member.Name()); kept == nil {
			w.t.Errorf("select %s.%s: got no such member of %s, want the released one", path, member.Name(), is)
		} else {
			w.compare(path+"."+member.Name(), member.Type(), kept.Type())
		}
	}
	if types.IsInterface(was) && len(membersOf(is)) > len(membersOf(was)) && !slices.ContainsFunc(membersOf(was), isUnexported) {
		w.t.Errorf("implement %s: got the methods %s, want only %s", path, is.Underlying(), was.Underlying())
	}
	before, after := operandsOf(was), operandsOf(is)
	if len(before) != len(after) {
		w.t.Errorf("use %s: got %s, want %s", path, is, was)
		return
	}
	for i := range before {
		w.compare(path, before[i], after[i])
	}
}

func isUnexported(member types.Object) bool { return !member.Exported() }

// membersOf returns the fields and methods of a type.
func membersOf(typ types.Type) (members []types.Object) {
	if s, ok := typ.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			members = append(members, field)
		}
	}
	if !types.IsInterface(typ) {
		typ = types.NewPointer(typ)
	}
	for method := range types.NewMethodSet(typ).Methods() {
		members = append(members, method.Obj())
	}
	return members
}

// operandsOf returns the element type of a pointer or container, or the parameters and results of a function.
func operandsOf(typ types.Type) (operands []types.Type) {
	switch typ := typ.Underlying().(type) {
	case interface{ Elem() types.Type }:
		return []types.Type{typ.Elem()}
	case *types.Signature:
		for _, tuple := range []*types.Tuple{typ.Params(), typ.Results()} {
			for v := range tuple.Variables() {
				operands = append(operands, v.Type())
			}
		}
	}
	return operands
}
