package v1alpha1_test

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	crdvalidation "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/validation"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/listtype"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"sigs.k8s.io/yaml"
)

// admission is what the API server does with an object of one kind, made of the API server's own packages.
type admission struct {
	crd        *apiextensions.CustomResourceDefinition
	structural *schema.Structural
	values     validation.SchemaValidator
	rules      *cel.Validator
}

const bases = "../../config/crd/bases"

// What the API server lets rules cost: one, and all of an object.
const (
	callLimit  = 1_000_000
	costBudget = 10_000_000
)

// admit is the admission of a kind, from its generated CRD.
func admit(t *testing.T, plural string) *admission {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(bases, "felix.dev_"+plural+".yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var crd apiextensionsv1.CustomResourceDefinition
	if err := yaml.UnmarshalStrict(text, &crd); err != nil {
		t.Fatal(err)
	}
	apiextensionsv1.SetObjectDefaults_CustomResourceDefinition(&crd)
	a := &admission{crd: &apiextensions.CustomResourceDefinition{}}
	if err := apiextensionsv1.Convert_v1_CustomResourceDefinition_To_apiextensions_CustomResourceDefinition(&crd, a.crd, nil); err != nil {
		t.Fatal(err)
	}
	props, err := apiextensions.GetSchemaForVersion(a.crd, "v1alpha1")
	if err != nil {
		t.Fatal(err)
	}
	if a.structural, err = schema.NewStructural(props.OpenAPIV3Schema); err != nil {
		t.Fatal(err)
	}
	if a.values, _, err = validation.NewSchemaValidator(props.OpenAPIV3Schema); err != nil {
		t.Fatal(err)
	}
	a.rules = cel.NewValidator(a.structural, true, callLimit)
	return a
}

// errors judges an object, which is to replace old if that is not nil.
func (a *admission) errors(ctx context.Context, object, old map[string]any) field.ErrorList {
	errs := validation.ValidateCustomResource(nil, object, a.values)
	errs = append(errs, listtype.ValidateListSetsAndMaps(nil, a.structural, object)...)
	// As the server does it: rules are not asked about values of a wrong type, or of unbounded length.
	for _, err := range errs {
		switch err.Type { //nolint:exhaustive // The others do not keep rules from being asked.
		case field.ErrorTypeRequired, field.ErrorTypeTooLong, field.ErrorTypeTooMany, field.ErrorTypeTypeInvalid:
			return errs
		}
	}
	var before any
	if old != nil {
		before = old
	}
	broken, _ := a.rules.Validate(ctx, nil, a.structural, object, before, costBudget)
	return append(errs, broken...)
}

// read is an object from YAML, as the server has it after defaulting.
func (a *admission) read(t *testing.T, text string) map[string]any {
	t.Helper()
	object := parse(t, text)
	defaulting.Default(object, a.structural)
	return object
}

// parse is an object from YAML.
func parse(t *testing.T, text string) map[string]any {
	t.Helper()
	var object map[string]any
	if err := yaml.Unmarshal([]byte(text), &object); err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	// The decoder of the server has integers for integers.
	object, ok := whole(object).(map[string]any)
	if !ok {
		t.Fatal("not an object")
	}
	return object
}

func whole(value any) any {
	switch v := value.(type) {
	case float64:
		if v == float64(int64(v)) {
			return int64(v)
		}
	case map[string]any:
		for name := range v {
			v[name] = whole(v[name])
		}
	case []any:
		for i := range v {
			v[i] = whole(v[i])
		}
	}
	return value
}

// example is a spec, or a change of one, that admission takes or refuses.
type example struct {
	name string
	from string // the spec before; empty: it is a new object
	to   string
	want string // part of the refusal; empty: it is taken
}

// judge runs examples, and returns the messages of refusals that they wanted.
func judge(t *testing.T, a *admission, header string, examples []example) map[string]bool {
	t.Helper()
	seen := map[string]bool{}
	for _, e := range examples {
		t.Run(e.name, func(t *testing.T) {
			var old map[string]any
			if e.from != "" {
				old = a.read(t, header+indent(e.from))
				if errs := a.errors(t.Context(), old, nil); len(errs) > 0 {
					t.Fatalf("the object before the change is refused: %v", errs.ToAggregate())
				}
			}
			errs := a.errors(t.Context(), a.read(t, header+indent(e.to)), old)
			if e.want == "" {
				if len(errs) > 0 {
					t.Errorf("refused: %v", errs.ToAggregate())
				}
				return
			}
			found := false
			for _, err := range errs {
				found = found || strings.Contains(err.Error(), e.want)
				seen[err.Detail] = true
			}
			if !found {
				t.Errorf("want a refusal that says %q, got %v", e.want, errs.ToAggregate())
			}
		})
	}
	return seen
}

func indent(text string) string {
	return "  " + strings.ReplaceAll(strings.Trim(text, "\n"), "\n", "\n  ") + "\n"
}

// messages are those of all rules of a schema.
func messages(s *schema.Structural, into map[string]bool) {
	if s == nil {
		return
	}
	for _, rule := range s.XValidations {
		into[rule.Message] = true
	}
	for _, p := range s.Properties {
		messages(&p, into)
	}
	messages(s.Items, into)
	if s.AdditionalProperties != nil {
		messages(s.AdditionalProperties.Structural, into)
	}
}

// checkAllRefused fails for rules of the kind that no example was refused by.
func checkAllRefused(t *testing.T, a *admission, seen map[string]bool) {
	t.Helper()
	all := map[string]bool{}
	messages(a.structural, all)
	for _, message := range slices.Sorted(maps.Keys(all)) {
		if !seen[message] {
			t.Errorf("no example is refused by the rule %q", message)
		}
	}
}

// TestCRDs holds what the API server would say of the generated definitions themselves, and their size.
func TestCRDs(t *testing.T) {
	for _, plural := range []string{"felixbrokers", "felixstreams"} {
		t.Run(plural, func(t *testing.T) {
			a := admit(t, plural)
			if errs := crdvalidation.ValidateCustomResourceDefinition(t.Context(), a.crd); len(errs) > 0 {
				t.Error(errs.ToAggregate())
			}
			// `kubectl apply` keeps the whole object in an annotation, which has an end.
			text, err := os.ReadFile(filepath.Join(bases, "felix.dev_"+plural+".yaml"))
			if err != nil {
				t.Fatal(err)
			}
			if len(text) > 200_000 {
				t.Errorf("%d bytes; 200000 is what every way to apply it takes", len(text))
			}
			// A rule without a message shows people an expression.
			all := map[string]bool{}
			messages(a.structural, all)
			if all[""] {
				t.Error("a rule has no message")
			}
			if diff := cmp.Diff(a.crd.Spec.Names.Categories, []string{"felix"}); diff != "" {
				t.Errorf("categories (-got +want)\n%s", diff)
			}
		})
	}
}
