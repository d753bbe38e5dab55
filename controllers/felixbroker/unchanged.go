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

// unchanged says whether applying wanted to live would change nothing, so that it need not be asked of the API server.
// The API server keeps of every manager which fields it has applied; a field that somebody else has changed is no longer
// among ours. So nothing changes if we own exactly the fields that are wanted, and they have the wanted values.
//
// When in doubt it says no: applying too often costs a request, applying too seldom leaves a drift.
func unchanged(wanted, live client.Object) (bool, error) {
	owned, err := ownedFields(live)
	if err != nil || owned == nil {
		return false, err
	}
	is, err := plain(live)
	if err != nil {
		return false, err
	}
	want, err := plain(wanted)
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
	delete(owned, "f:status") // nobody applies one
	return sameMap(want, is, owned), nil
}

// ownedFields is the tree of what we have applied to an object, in the form of a FieldsV1; nil: nothing.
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

// plain is an object as JSON has it, without nulls, which mean nothing.
func plain(object client.Object) (map[string]any, error) {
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

// sameMap: every wanted field is ours and has its value, and of ours there is no other.
func sameMap(want, is, owned map[string]any) bool {
	for key, value := range want {
		tree, ours := owned["f:"+key].(map[string]any)
		if !ours {
			return false
		}
		if !same(value, is[key], tree) {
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

// same compares one value. One below which we own nothing is a leaf, or a list or map that is replaced as a whole.
func same(want, is any, owned map[string]any) bool {
	children := len(owned)
	if _, itself := owned["."]; itself {
		children--
	}
	if children == 0 {
		return sameWhole(want, is)
	}
	switch w := want.(type) {
	case map[string]any:
		i, ok := is.(map[string]any)
		return ok && sameMap(w, i, owned)
	case []any:
		i, ok := is.([]any)
		return ok && sameList(w, i, owned)
	default:
		return false
	}
}

// sameWhole compares what is replaced as a whole. The API server fills defaults into it, and leaves out what is empty;
// maps of texts, like selectors, have no defaults.
func sameWhole(want, is any) bool {
	switch w := want.(type) {
	case map[string]any:
		i, ok := is.(map[string]any)
		switch {
		case len(w) == 0:
			return is == nil || ok
		case !ok:
			return false
		case texts(w) && texts(i):
			return reflect.DeepEqual(w, i)
		}
		for key, value := range w {
			// Some API servers keep the kind of an object that is part of another, and some do not.
			if _, kept := i[key]; !kept && (key == "apiVersion" || key == "kind") {
				continue
			}
			if !sameWhole(value, i[key]) {
				return false
			}
		}
		return true
	case []any:
		i, ok := is.([]any)
		if !ok || len(w) != len(i) {
			return len(w) == 0 && is == nil
		}
		for n := range w {
			if !sameWhole(w[n], i[n]) {
				return false
			}
		}
		return true
	default:
		return reflect.DeepEqual(canonical(want), canonical(is))
	}
}

func texts(m map[string]any) bool {
	for _, value := range m {
		if _, is := value.(string); !is {
			return false
		}
	}
	return true
}

// sameList compares lists whose elements have an identity: by key fields ("k:") or, as sets, by value ("v:").
func sameList(want, is []any, owned map[string]any) bool {
	found := 0
	for path, subtree := range owned {
		tree, ok := subtree.(map[string]any)
		if !ok {
			return false
		}
		if text, isSet := strings.CutPrefix(path, "v:"); isSet {
			var value any
			if json.Unmarshal([]byte(text), &value) != nil || !contains(want, value) || !contains(is, value) {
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
		w, i := element(want, keys), element(is, keys)
		if w == nil || i == nil || !same(withKeys(w, keys), i, tree) {
			return false
		}
		found++
	}
	return found == len(want)
}

// element is the one with the given keys. One that leaves a key to its default has it too.
func element(list []any, keys map[string]any) map[string]any {
	for _, e := range list {
		m, ok := e.(map[string]any)
		if !ok {
			continue
		}
		matches := true
		for key, value := range keys {
			if is, has := m[key]; has && !reflect.DeepEqual(canonical(is), canonical(value)) {
				matches = false
			}
		}
		if matches {
			return m
		}
	}
	return nil
}

// withKeys has an element name the keys that it left to their defaults.
func withKeys(e, keys map[string]any) map[string]any {
	out := make(map[string]any, len(e)+len(keys))
	maps.Copy(out, keys)
	maps.Copy(out, e)
	return out
}

func contains(list []any, value any) bool {
	for _, e := range list {
		if reflect.DeepEqual(canonical(e), canonical(value)) {
			return true
		}
	}
	return false
}

// canonical has numbers be of one type, whichever decoder they came from.
func canonical(value any) any {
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
			out[key] = canonical(e)
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i, e := range v {
			out[i] = canonical(e)
		}
		return out
	default:
		return value
	}
}
