package felixbroker

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// applyIsNoOp reports whether applying wanted would leave the live object unchanged, so that the request can be
// skipped. That is the case if the operator owns exactly the desired fields and they have the desired values. The API
// server transfers the ownership of a field to the manager that last changed it.
//
// When in doubt it returns false. A redundant apply costs one request, but a skipped one leaves drift.
func applyIsNoOp(wanted, live client.Object) (bool, error) {
	owned, err := ownedFields(live)
	if err != nil || owned == nil {
		return false, err
	}
	got, err := toMap(live)
	if err != nil {
		return false, err
	}
	want, err := toMap(wanted)
	if err != nil {
		return false, err
	}
	for _, identity := range []string{"apiVersion", "kind", "status"} {
		delete(want, identity)
	}
	if meta, ok := want["metadata"].(map[string]any); ok {
		delete(meta, "name")
		delete(meta, "namespace")
	}
	delete(owned, "f:status") // the status is never applied
	return sameMap(want, got, owned), nil
}

// ownedFields returns the FieldsV1 tree of the fields that the operator has applied, or nil if there are none.
func ownedFields(live client.Object) (map[string]any, error) {
	for _, entry := range live.GetManagedFields() {
		if entry.Manager != fieldManager || entry.Operation != metav1.ManagedFieldsOperationApply || entry.Subresource != "" || entry.FieldsV1 == nil {
			continue
		}
		var tree map[string]any
		if err := json.Unmarshal(entry.FieldsV1.GetRawBytes(), &tree); err != nil {
			return nil, fmt.Errorf("decode managed fields of %s: %w", live.GetName(), err)
		}
		return tree, nil
	}
	return nil, nil
}

// toMap converts an object to its JSON form and drops null values.
func toMap(object client.Object) (map[string]any, error) {
	var fields map[string]any
	if u, ok := object.(runtime.Unstructured); ok {
		fields = runtime.DeepCopyJSON(u.UnstructuredContent())
	} else {
		text, err := json.Marshal(object)
		if err != nil {
			return nil, err
		}
		if err := json.Unmarshal(text, &fields); err != nil {
			return nil, err
		}
	}
	return withoutNulls(fields), nil
}

func withoutNulls(m map[string]any) map[string]any {
	for key, value := range m {
		switch value := value.(type) {
		case nil:
			delete(m, key)
		case map[string]any:
			withoutNulls(value)
		case []any:
			for _, element := range value {
				if e, ok := element.(map[string]any); ok {
					withoutNulls(e)
				}
			}
		}
	}
	return m
}

// sameMap reports whether the FieldsV1 tree in the owned parameter lists exactly the desired fields (want), and those
// fields have the same values in the live object (got).
func sameMap(want, got, owned map[string]any) bool {
	for key, value := range want {
		tree, isOwned := owned["f:"+key].(map[string]any)
		if !isOwned {
			return false
		}
		if !sameValue(value, got[key], tree) {
			return false
		}
	}
	for path := range owned {
		if key, isField := strings.CutPrefix(path, "f:"); isField {
			if _, wanted := want[key]; !wanted {
				return false
			}
		}
	}
	return true
}

// sameValue reports whether a live value matches the desired one. If its FieldsV1 tree lists no child fields, the value
// is a scalar or an atomic list or map.
func sameValue(want, got any, owned map[string]any) bool {
	children := len(owned)
	if _, ownsSelf := owned["."]; ownsSelf {
		children--
	}
	if children == 0 {
		return sameAtomic(want, got)
	}
	switch w := want.(type) {
	case map[string]any:
		i, ok := got.(map[string]any)
		return ok && sameMap(w, i, owned)
	case []any:
		i, ok := got.([]any)
		return ok && sameList(w, i, owned)
	default:
		return false
	}
}

// sameAtomic compares an atomic value. It allows for the API server adding defaults and omitting empty values. String maps,
// such as selectors, have no defaults and must match exactly.
func sameAtomic(want, got any) bool {
	switch w := want.(type) {
	case map[string]any:
		i, ok := got.(map[string]any)
		switch {
		case len(w) == 0:
			return got == nil || ok
		case !ok:
			return false
		case allStrings(w) && allStrings(i):
			return reflect.DeepEqual(w, i)
		}
		for key, value := range w {
			// Only some API server versions preserve the apiVersion and kind of an embedded object.
			if _, kept := i[key]; !kept && (key == "apiVersion" || key == "kind") {
				continue
			}
			if !sameAtomic(value, i[key]) {
				return false
			}
		}
		return true
	case []any:
		i, ok := got.([]any)
		if !ok || len(w) != len(i) {
			return len(w) == 0 && got == nil
		}
		for n := range w {
			if !sameAtomic(w[n], i[n]) {
				return false
			}
		}
		return true
	default:
		return reflect.DeepEqual(normalizeNumbers(want), normalizeNumbers(got))
	}
}

func allStrings(m map[string]any) bool {
	for _, value := range m {
		if _, got := value.(string); !got {
			return false
		}
	}
	return true
}

// sameList compares lists whose elements are identified by key fields ("k:") or, in sets, by value ("v:").
func sameList(want, got []any, owned map[string]any) bool {
	found := 0
	for path, subtree := range owned {
		tree, ok := subtree.(map[string]any)
		if !ok {
			return false
		}
		if text, isSet := strings.CutPrefix(path, "v:"); isSet {
			var value any
			if json.Unmarshal([]byte(text), &value) != nil || !contains(want, value) || !contains(got, value) {
				return false
			}
			found++
			continue
		}
		text, isKeyed := strings.CutPrefix(path, "k:")
		if !isKeyed {
			continue
		}
		var keys map[string]any
		if json.Unmarshal([]byte(text), &keys) != nil {
			return false
		}
		w, i := findElement(want, keys), findElement(got, keys)
		if w == nil || i == nil || !sameValue(withKeys(w, keys), i, tree) {
			return false
		}
		found++
	}
	return found == len(want)
}

// findElement returns the list element with the given key fields, or nil. A key field that the element omits counts as
// a match, because the API server gives it a default.
func findElement(list []any, keys map[string]any) map[string]any {
	for _, e := range list {
		m, ok := e.(map[string]any)
		if !ok {
			continue
		}
		matches := true
		for key, value := range keys {
			if got, has := m[key]; has && !reflect.DeepEqual(normalizeNumbers(got), normalizeNumbers(value)) {
				matches = false
			}
		}
		if matches {
			return m
		}
	}
	return nil
}

// withKeys returns a copy of the list element e, with omitted key fields filled in from keys.
func withKeys(e, keys map[string]any) map[string]any {
	out := make(map[string]any, len(e)+len(keys))
	maps.Copy(out, keys)
	maps.Copy(out, e)
	return out
}

func contains(list []any, value any) bool {
	for _, e := range list {
		if reflect.DeepEqual(normalizeNumbers(e), normalizeNumbers(value)) {
			return true
		}
	}
	return false
}

// normalizeNumbers converts all integers to float64, so that values from different decoders compare equal.
func normalizeNumbers(value any) any {
	switch v := value.(type) {
	case int64:
		return float64(v)
	case int32:
		return float64(v)
	case int:
		return float64(v)
	case map[string]any:
		out := make(map[string]any, len(v))
		for key, e := range v {
			out[key] = normalizeNumbers(e)
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i, e := range v {
			out[i] = normalizeNumbers(e)
		}
		return out
	default:
		return value
	}
}
