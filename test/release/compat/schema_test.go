//go:build compat

package compat

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"felix.dev/felix/internal/testkit"
)

type object = map[string]any

// as returns v as a T, or the zero T if v is absent or has another type.
func as[T any](v any) T {
	if typed, ok := v.(T); ok {
		return typed
	}
	var zero T
	return zero
}

// schemaBreaks lists the changes to a JSON schema that can reject or reinterpret a document that was valid before.
// A change to a keyword that is not known to be safe counts as a break.
func schemaBreaks(path string, before, after object) []string {
	var breaks []string
	keywords := object{}
	maps.Copy(keywords, before)
	maps.Copy(keywords, after)
	for _, keyword := range slices.Sorted(maps.Keys(keywords)) {
		was, is := before[keyword], after[keyword]
		ok := reflect.DeepEqual(was, is)
		switch keyword {
		case "description", "title", "$comment", "example", "examples":
			continue
		case "properties", "definitions":
			for name, property := range as[object](was) {
				if kept, found := as[object](is)[name]; found {
					breaks = append(breaks, schemaBreaks(path+"."+name, as[object](property), as[object](kept))...)
				} else {
					breaks = append(breaks, path+"."+name+": removed")
				}
			}
			continue
		case "items", "additionalProperties", "propertyNames":
			if as[object](was) != nil && as[object](is) != nil {
				breaks = append(breaks, schemaBreaks(path+"["+keyword+"]", as[object](was), as[object](is))...)
				continue
			}
		case "x-kubernetes-validations":
			for _, rule := range addedRules(before, after) {
				breaks = append(breaks, path+": new or changed validation rule on released fields: "+rule)
			}
			continue
		case "type": // an added type only admits more
			ok = ok || as[string](was) != "" && subset([]any{was}, is)
		case "enum":
			ok = is == nil || was != nil && subset(was, is)
		case "required":
			ok = subset(is, was)
		case "minimum", "minLength", "minItems", "minProperties":
			ok = is == nil || was != nil && as[float64](is) <= as[float64](was)
			ok = ok || keyword == "minimum" && as[string](before["type"]) == "string" // it does not apply to strings
		case "maximum", "maxLength", "maxItems", "maxProperties":
			ok = is == nil || was != nil && as[float64](is) >= as[float64](was)
		case "pattern": // an added alternative only admits more
			ok = ok || is == nil || was != nil && strings.HasPrefix(as[string](is), as[string](was)+"|")
		case "default": // this status decodes to the same value as an absent one
			ok = ok || was == nil && strings.HasSuffix(path, ".status") && reflect.DeepEqual(is, object{"observedGeneration": 0.0})
		case "uniqueItems":
			ok = ok || is == nil
		}
		if !ok {
			breaks = append(breaks, fmt.Sprintf("%s: %s changed from %v to %v", path, keyword, was, is))
		}
	}
	return breaks
}

func subset(part, whole any) bool {
	return !slices.ContainsFunc(as[[]any](part), func(v any) bool { return !slices.Contains(as[[]any](whole), v) })
}

// guardedRule matches a CEL rule that holds whenever one field is unset.
var guardedRule = regexp.MustCompile(`^!has\(self\.([\w.]+)\)( \|\||$)`)

// isNewField reports whether a released schema lacks the field at a dotted path. The fields that contain it must have
// defaults, because has() fails if one of them is missing.
func isNewField(before object, path string) bool {
	name, rest, nested := strings.Cut(path, ".")
	field := as[object](before["properties"])[strings.Trim(name, "_")] // CEL writes a reserved word as __namespace__
	if !nested {
		return field == nil
	}
	return as[object](field)["default"] != nil && isNewField(as[object](field), rest)
}

// addedRules lists the new CEL rules that can reject an update of a valid object. Messages are ignored. A rule cannot if
// it applies only at creation or when a new field is set, adds an alternative to a released rule, or restates the
// released pattern.
func addedRules(before, after object) []string {
	rules := func(schema object) (all []string) {
		for _, v := range as[[]any](schema["x-kubernetes-validations"]) {
			all = append(all, strings.Join(strings.Fields(as[string](as[object](v)["rule"])), " "))
		}
		return all
	}
	// A rule on the spec means the same after it moves to the root, where an alternative can read the status.
	released := rules(before)
	for _, rule := range rules(as[object](as[object](before["properties"])["spec"])) {
		released = append(released, strings.NewReplacer("self.", "self.spec.", "oldSelf.", "oldSelf.spec.").Replace(rule))
	}
	return slices.DeleteFunc(rules(after), func(rule string) bool {
		// The conditional operator binds less tightly than ||, so it would change what the alternatives are.
		if first, rest, ok := strings.Cut(rule, " || "); ok && !strings.Contains(outsideParentheses(rule), "?") &&
			(first == "oldSelf.hasValue()" || slices.Contains(released, rest)) {
			return true
		}
		if rule == "self.matches(r'"+as[string](before["pattern"])+"')" {
			return true
		}
		guard := guardedRule.FindStringSubmatch(rule)
		return slices.Contains(rules(before), rule) || guard != nil && isNewField(before, guard[1])
	})
}

var innermostParentheses = regexp.MustCompile(`\([^()]*\)`)

// outsideParentheses returns a rule without its parenthesized parts.
func outsideParentheses(rule string) string {
	for innermostParentheses.MatchString(rule) {
		rule = innermostParentheses.ReplaceAllString(rule, "")
	}
	return rule
}

func TestSchemaBreaks(t *testing.T) {
	for _, c := range []struct {
		name, before, after string
		breaks              int
	}{
		{"description changed", `{items: {description: a}}`, `{items: {description: b}}`, 0},
		{"field added", `{properties: {a: {}}}`, `{properties: {a: {}, b: {required: [c]}}}`, 0},
		{"field named description removed", `{properties: {description: {}}}`, `{}`, 1},
		{
			"rule guarded by a new nested field", `{properties: {a: {default: {}}}}`,
			`{properties: {a: {default: {}}}, x-kubernetes-validations: [{rule: "!has(self.a.b) || false"}]}`, 0,
		},
		{
			"rule guarded by a released nested field", `{properties: {a: {default: {}, properties: {b: {}}}}}`,
			`{properties: {a: {default: {}, properties: {b: {}}}}, x-kubernetes-validations: [{rule: "!has(self.a.b) || false"}]}`, 1,
		},
		{
			"guard inside an optional field", `{properties: {a: {}}}`,
			`{properties: {a: {}}, x-kubernetes-validations: [{rule: "!has(self.a.b) || false"}]}`, 1,
		},
		{"new field forbidden", `{properties: {a: {}}}`, `{properties: {a: {}, b: {}}, x-kubernetes-validations: [{rule: "!has(self.b)"}]}`, 0},
		{
			"released field with a reserved name forbidden", `{properties: {namespace: {}}}`,
			`{properties: {namespace: {}}, x-kubernetes-validations: [{rule: "!has(self.__namespace__)"}]}`, 1,
		},
		{"type changed", `{items: {type: string}}`, `{items: {type: integer}}`, 1},
		{"type added", `{type: string}`, `{type: [string, integer], minimum: 0}`, 0},
		{"type removed", `{type: [string, integer]}`, `{type: string}`, 1},
		{"default changed", `{default: 1}`, `{default: 2}`, 1},
		{"zero status as default", `{properties: {status: {}}}`, `{properties: {status: {default: {observedGeneration: 0}}}}`, 0},
		{"other status as default", `{properties: {status: {}}}`, `{properties: {status: {default: {observedGeneration: 1}}}}`, 1},
		{"enum extended", `{enum: [a]}`, `{enum: [a, b]}`, 0},
		{"enum narrowed", `{enum: [a, b]}`, `{enum: [a]}`, 1},
		{"limits widened", `{minimum: 1, maximum: 5}`, `{minimum: 0, maximum: 6}`, 0},
		{"limits narrowed", `{minimum: 1, maximum: 5}`, `{minimum: 2, maximum: 4}`, 2},
		{"constraints added", `{}`, `{enum: [a], required: [a], pattern: a, maxLength: 1, additionalProperties: false}`, 5},
		{"constraints removed", `{enum: [a], required: [a], pattern: a, maxLength: 1}`, `{}`, 0},
		{"rule message changed", `{x-kubernetes-validations: [{rule: a}]}`, `{x-kubernetes-validations: [{rule: a, message: b}]}`, 0},
		{"rule at creation", `{}`, `{x-kubernetes-validations: [{rule: "oldSelf.hasValue() || a", optionalOldSelf: true}]}`, 0},
		{"rule at update", `{}`, `{x-kubernetes-validations: [{rule: "!oldSelf.hasValue() || a", optionalOldSelf: true}]}`, 1},
		{"rule relaxed", `{x-kubernetes-validations: [{rule: a}]}`, `{x-kubernetes-validations: [{rule: "b || a"}]}`, 0},
		{"rule relaxed by a conditional", `{x-kubernetes-validations: [{rule: a}]}`, `{x-kubernetes-validations: [{rule: "(f(b) ? c : d) || a"}, {rule: "(b) ? (c) : d || a"}]}`, 1},
		{
			"rule relaxed at the root", `{properties: {spec: {x-kubernetes-validations: [{rule: self.a}]}}}`,
			`{properties: {spec: {}}, x-kubernetes-validations: [{rule: "b || self.spec.a"}, {rule: "b || self.spec.c"}]}`, 1,
		},
		{"rule tightened", `{x-kubernetes-validations: [{rule: a}]}`, `{x-kubernetes-validations: [{rule: "b ? c : d || a"}, {rule: "b && a"}]}`, 2},
		{"pattern with another alternative", `{pattern: a}`, `{pattern: "a|b"}`, 0},
		{"pattern narrowed", `{pattern: a}`, `{pattern: ab}`, 1},
		{"pattern as rule", `{pattern: a}`, `{x-kubernetes-validations: [{rule: "self.matches(r'a')"}, {rule: "self.matches(r'b')"}]}`, 1},
		{"rule on new field", `{}`, `{properties: {a: {}}, x-kubernetes-validations: [{rule: "!has(self.a) || b"}]}`, 0},
		{"rule on old field", `{properties: {a: {}}}`, `{properties: {a: {}}, x-kubernetes-validations: [{rule: "!has(self.a) || b"}]}`, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			var before, after object
			testkit.Must(t, yaml.Unmarshal([]byte(c.before), &before))
			testkit.Must(t, yaml.Unmarshal([]byte(c.after), &after))
			if got := schemaBreaks("", before, after); len(got) != c.breaks {
				t.Errorf("got %q, want %d breaks", got, c.breaks)
			}
		})
	}
}
