package v1alpha1_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/api/v1alpha1"
)

// Every constant in conditions.go is listed, follows the API naming conventions and is unique.
func TestConditions(t *testing.T) {
	types := slices.Concat(v1alpha1.BrokerConditions(), v1alpha1.StreamConditions())
	slices.Sort(types)
	types = slices.Compact(types)
	reasons := slices.Sorted(slices.Values(v1alpha1.Reasons()))
	if diff := cmp.Diff(slices.Compact(slices.Clone(reasons)), reasons); diff != "" {
		t.Errorf("a reason is there twice (-once +listed)\n%s", diff)
	}
	declared := map[string][]string{}
	for name, value := range constants(t, "conditions.go") {
		kind := "Reason"
		if strings.HasPrefix(name, "Condition") {
			kind = "Condition"
		}
		if name != kind+value {
			t.Errorf("%s is %q: a constant is called what it says", name, value)
		}
		declared[kind] = append(declared[kind], value)
	}
	for _, values := range declared {
		slices.Sort(values)
	}
	if diff := cmp.Diff(types, declared["Condition"]); diff != "" {
		t.Errorf("types (-listed +declared)\n%s", diff)
	}
	if diff := cmp.Diff(reasons, declared["Reason"]); diff != "" {
		t.Errorf("reasons (-listed +declared)\n%s", diff)
	}
	pattern := regexp.MustCompile(`^[A-Z][A-Za-z]+$`)
	for _, value := range slices.Concat(types, reasons) {
		if !pattern.MatchString(value) {
			t.Errorf("%q is not CamelCase", value)
		}
	}
}

// constants returns a file's constants by name.
func constants(t *testing.T, name string) map[string]string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]string{}
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || len(spec.Values) != 1 {
			return true
		}
		if text, ok := spec.Values[0].(*ast.BasicLit); ok {
			value, err := strconv.Unquote(text.Value)
			if err != nil {
				t.Fatal(err)
			}
			found[spec.Names[0].Name] = value
		}
		return true
	})
	return found
}
