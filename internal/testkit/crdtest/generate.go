package crdtest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apimachinery/pkg/runtime"

	"felix.dev/felix/internal/testkit"
)

// Candidate values, in addition to each field's enum values and limits.
var (
	integers   = []any{int64(0), int64(1), int64(3), int64(5001), int64(8080)}
	quantities = []any{"0", "1n", "1", "1Ki", "64Ki", "17Mi", "17Gi", "8Ei", "1e30", int64(1000), int64(-1)}
	texts      = []any{
		"", "0", "1ns", "1s", "1.5h", "7d", "2562047h", "a", "b", "no", "A_b.c-d", "a b", "é", "..", "*", "a/b", "stream.publish:*", "stream.manage::",
		"a:0", "a:5000", "a:99999", "[::1]:5000", "[.]:1", "{pod}.example.com",
		"https://a.example", "https://a.example:1/b/", "https://a.example/?b", "https://u@a.example", "https://a/%", "http://a.example",
	}
)

// ForAdmitted applies the given number of random changes to the spec of a YAML object. Whenever the CRD admits the
// result, it keeps the change and calls check. The changes are generated from the schema, so new fields are covered
// automatically. The test fails if check fails or fewer than a tenth of the changes are admitted.
func ForAdmitted[T any](t *testing.T, a *Admission, text string, steps int, check func(*T) error) {
	t.Helper()
	r, object, spec := testkit.Rand(t), a.Read(t, text), a.Structural.Properties["spec"]
	admitted := 0
	for range steps {
		next := runtime.DeepCopyJSON(object)
		next["spec"] = mutate(r, &spec, next["spec"])
		defaulting.Default(next, a.Structural)
		if len(a.Errors(t.Context(), next, nil)) > 0 {
			continue
		}
		object = next
		admitted++
		encoded, err := json.Marshal(object)
		testkit.Must(t, err)
		var typed T
		if err = json.Unmarshal(encoded, &typed); err == nil {
			err = check(&typed)
		}
		if err != nil {
			t.Fatalf("%v\nThe CRD admits %s", err, encoded)
		}
	}
	if admitted < steps/10 {
		t.Fatalf("only %d of %d changes were admitted", admitted, steps)
	}
}

// mutate returns value with one part changed or removed. If value is nil, it returns a new value.
func mutate(r *rand.Rand, s *schema.Structural, value any) any {
	rules := cmp.Or(s.ValueValidation, &schema.ValueValidation{})
	switch {
	case len(rules.Enum) > 0:
		return pick(r, rules.Enum).Object
	case s.XIntOrString:
		return pick(r, quantities)
	case s.Type == "boolean":
		return r.IntN(2) == 0
	case s.Type == "integer":
		if limit := pick(r, []*float64{rules.Minimum, rules.Maximum, nil}); limit != nil {
			return int64(*limit)
		}
		return pick(r, integers)
	case s.Type == "string":
		if rules.MaxLength != nil && r.IntN(8) == 0 {
			return strings.Repeat("a", int(*rules.MaxLength))
		}
		pattern := regexp.MustCompile(rules.Pattern)
		return pick(r, slices.DeleteFunc(slices.Clone(texts), func(v any) bool { return v != "a" && !pattern.MatchString(fmt.Sprint(v)) }))
	case s.Type == "array":
		items, ok := value.([]any)
		if !ok || len(items) == 0 || r.IntN(4) == 0 {
			items = append(items, nil)
		}
		items[len(items)-1] = mutate(r, s.Items, items[len(items)-1])
		return items
	}
	return mutateObject(r, s, rules.Required, value)
}

func mutateObject(r *rand.Rand, s *schema.Structural, required []string, value any) any {
	fields, ok := value.(map[string]any)
	change := func(name string) { fields[name] = mutate(r, new(s.Properties[name]), fields[name]) }
	if !ok {
		fields = map[string]any{}
		for _, name := range required {
			change(name)
		}
	}
	if more := s.AdditionalProperties; more != nil && more.Structural != nil {
		return map[string]any{fmt.Sprint(pick(r, texts)): mutate(r, more.Structural, nil)}
	}
	// Weight each field by its number of subfields, so that deeply nested fields are changed as often as others.
	var names []string
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		names = append(names, slices.Repeat([]string{name}, fieldCount(s.Properties[name]))...)
	}
	switch {
	case len(names) == 0:
	case r.IntN(20) == 0:
		delete(fields, pick(r, names))
	default:
		change(pick(r, names))
	}
	return fields
}

func fieldCount(s schema.Structural) int {
	if s.Items != nil {
		return fieldCount(*s.Items)
	}
	n := 1
	for name := range s.Properties {
		n += fieldCount(s.Properties[name])
	}
	return n
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }
