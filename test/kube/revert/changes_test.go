//go:build controllers

package revert

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/crdtest"
)

type manifest = map[string]any

// change is a manifest and an update of it that the CRD admits.
type change struct{ a, b manifest }

// changesOf returns changes that set and remove each mutable field, and some that change several fields at once. A
// field is edited in the first of the specs for which the CRD admits that.
func changesOf(t *testing.T, kind string, specs ...string) (out []change) {
	t.Helper()
	crd, random := crdtest.Load(t, strings.ToLower(kind)+"s"), testkit.Rand(t)
	var bases []manifest
	for _, spec := range specs {
		bases = append(bases, crd.Read(t, manifestText(kind, spec)))
	}
	var mutable []crdtest.Edit
	covered := map[string]bool{}
	for _, edit := range crd.Edits() {
		field := strings.Join(edit.Path, ".")
		done := covered[field] || strings.Contains(crd.Structural.Properties["spec"].Properties[edit.Path[1]].Description, "Immutable.")
		for _, a := range bases {
			if b := crd.Edited(a, edit); !reflect.DeepEqual(a, b) && len(crd.Errors(t.Context(), b, a)) == 0 {
				out, mutable, done = append(out, change{a, b}, change{b, a}), append(mutable, edit), true
				break
			}
		}
		covered[field] = done
	}
	for field, done := range covered {
		if !done {
			t.Errorf("edit %s of a %s: got no admitted change, want one; add a spec that allows it", field, kind)
		}
	}
	withSeveralEdits := func(from manifest) manifest {
		to := from
		for range 5 {
			if next := crd.Edited(to, mutable[random.IntN(len(mutable))]); len(crd.Errors(t.Context(), next, from)) == 0 {
				to = next
			}
		}
		return to
	}
	for i := range len(mutable) / testkit.Cases(8, 2) {
		a := withSeveralEdits(bases[i%len(bases)])
		out = append(out, change{a, withSeveralEdits(a)})
	}
	return out
}

func manifestText(kind, spec string) string {
	return fmt.Sprintf("{apiVersion: felix.dev/v1alpha1, kind: %s, metadata: {name: a}, spec: {brokerRef: {name: fx}, %s}}", kind, spec)
}
