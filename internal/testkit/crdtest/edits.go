package crdtest

import (
	"cmp"
	"maps"
	"slices"

	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apimachinery/pkg/runtime"
)

// TypicalText is the value that Edits gives to strings. It is valid as a name and as a duration.
const TypicalText = "45s"

// Edit sets one scalar field of an object. In a list, it changes the first item.
type Edit struct {
	Path  []string
	Value any
}

// Edits returns a few edits for every scalar field of the spec. The CRD may reject their results.
func (a *Admission) Edits() []Edit {
	return edits(new(a.Structural.Properties["spec"]), []string{"spec"})
}

func edits(s *schema.Structural, path []string) (out []Edit) {
	s = cmp.Or(s.Items, s)
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		out = append(out, edits(new(s.Properties[name]), append(slices.Clip(path), name))...)
	}
	if len(s.Properties) == 0 {
		for _, value := range typicalValues(s) {
			out = append(out, Edit{path, value})
		}
	}
	return out
}

func typicalValues(s *schema.Structural) (out []any) {
	switch rules := cmp.Or(s.ValueValidation, &schema.ValueValidation{}); {
	case len(rules.Enum) > 0:
		for _, value := range rules.Enum {
			out = append(out, value.Object)
		}
		return out
	case s.XIntOrString:
		return []any{"17Mi", "1Ki"}
	case s.Type == "boolean":
		return []any{true, false}
	case s.Type == "integer":
		return []any{int64(3)}
	case s.Type == "object":
		return []any{withRequired(s)}
	}
	return []any{TypicalText}
}

func withRequired(s *schema.Structural) map[string]any {
	fields := map[string]any{}
	for _, name := range cmp.Or(s.ValueValidation, &schema.ValueValidation{}).Required {
		fields[name] = typicalValues(new(s.Properties[name]))[0]
	}
	return fields
}

// Edited returns a copy of object with the edit and the defaults applied. A new parent gets its required fields.
func (a *Admission) Edited(object map[string]any, e Edit) map[string]any {
	out := runtime.DeepCopyJSON(object)
	setField(a.Structural, out, e)
	defaulting.Default(out, a.Structural)
	return out
}

func setField(s *schema.Structural, value any, e Edit) any {
	if s.Items != nil {
		items, ok := value.([]any)
		if !ok || len(items) == 0 {
			items = []any{nil}
		}
		items[0] = setField(s.Items, items[0], e)
		return items
	}
	if len(e.Path) == 0 {
		return e.Value
	}
	fields, ok := value.(map[string]any)
	if !ok {
		fields = withRequired(s)
	}
	name := e.Path[0]
	fields[name] = setField(new(s.Properties[name]), fields[name], Edit{e.Path[1:], e.Value})
	return fields
}
