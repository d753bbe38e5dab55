//go:build compat

package compat

import (
	"go/types"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
)

func TestGoAPI(t *testing.T) {
	t.Parallel()
	forEachRelease(t, func(t *testing.T, released *build) {
		before, after := released.packageSet(t), current.packageSet(t)
		if before["client"] == nil {
			t.Fatal("the released packages were not loaded")
		}
		for _, dir := range slices.Sorted(maps.Keys(before)) {
			if slices.Contains(strings.Split(dir, "/"), "internal") {
				continue
			}
			if after[dir] == nil {
				t.Errorf("%s: package removed", dir)
				continue
			}
			for _, change := range apidiff.Changes(before[dir], after[dir]).Changes {
				if !change.Compatible && !onlyAliased(change.Message, before[dir], after[dir], after) {
					t.Errorf("%s: %s", dir, change.Message)
				}
			}
		}
	})
}

var (
	typeChange    = regexp.MustCompile(`^\S+: changed from (.+) to (.+)$`)
	anyName       = regexp.MustCompile(`\w[\w./]*`)
	qualifiedName = regexp.MustCompile(regexp.QuoteMeta(module) + `/[\w/]+\.\w+`)
)

// movedTo returns the current directory of a released package. Programs can use the types of an internal package through
// public fields, but cannot import it, so it may move into a layer's directory.
func movedTo(dir string, set packageSet) string {
	if dir == "internal/tuning" { // also renamed
		return "internal/base/hooks"
	}
	if parent, name, ok := strings.Cut(dir, "internal/"); ok && set[dir] == nil {
		for moved := range set {
			if match, _ := path.Match(parent+"internal/*/"+name, moved); match {
				return moved
			}
		}
	}
	return dir
}

// onlyAliased reports whether a change disappears once aliases and moves are resolved. apidiff compares types from other
// packages by name, so it reports every use of a type that was renamed and left an alias.
func onlyAliased(message string, before, after *types.Package, set packageSet) bool {
	resolve := func(qualified string) string {
		dir, name, _ := strings.Cut(strings.TrimPrefix(qualified, module+"/"), ".")
		if p := set[movedTo(dir, set)]; p != nil && p.Scope().Lookup(name) != nil {
			return types.Unalias(p.Scope().Lookup(name).Type()).String()
		}
		return qualified
	}
	m := typeChange.FindStringSubmatch(message)
	if m == nil {
		return false
	}
	if m[1] == m[2] { // it mentions an alias in this package, whose target may have moved
		m[1], m[2] = expandAliases(m[1], before), expandAliases(m[2], after)
	}
	from := qualifiedName.ReplaceAllStringFunc(m[1], resolve)
	return from != m[1] && from == qualifiedName.ReplaceAllStringFunc(m[2], resolve)
}

// expandAliases replaces the names of p's aliases in the text of a type with their targets.
func expandAliases(text string, p *types.Package) string {
	return anyName.ReplaceAllStringFunc(text, func(name string) string {
		if alias, ok := p.Scope().Lookup(name).(*types.TypeName); ok && alias.IsAlias() {
			return types.Unalias(alias.Type()).String()
		}
		return name
	})
}
