package v1alpha1_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	crdvalidation "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/validation"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"sigs.k8s.io/yaml"

	"felix.dev/felix/internal/testkit/crdtest"
)

const bases = "../../config/crd/bases"

// example is a spec, or an update to one, that admission accepts or rejects.
type example struct {
	name string
	from string // the previous spec; empty for a new object
	to   string
	want string // a substring of the error; empty if the spec is accepted
}

// checkExamples validates examples and returns the expected rejection messages.
func checkExamples(t *testing.T, a *crdtest.Admission, header string, examples []example) map[string]bool {
	t.Helper()
	seen := map[string]bool{}
	for _, e := range examples {
		t.Run(e.name, func(t *testing.T) {
			var old map[string]any
			if e.from != "" {
				old = a.Read(t, header+indent(e.from))
				if errs := a.Errors(t.Context(), old, nil); len(errs) > 0 {
					t.Fatalf("the object before the change is refused: %v", errs.ToAggregate())
				}
			}
			errs := a.Errors(t.Context(), a.Read(t, header+indent(e.to)), old)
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

// collectMessages adds the message of every rule in a schema to into.
func collectMessages(s *schema.Structural, into map[string]bool) {
	if s == nil {
		return
	}
	for _, rule := range s.XValidations {
		into[rule.Message] = true
	}
	for _, p := range s.Properties {
		collectMessages(&p, into)
	}
	collectMessages(s.Items, into)
	if s.AdditionalProperties != nil {
		collectMessages(s.AdditionalProperties.Structural, into)
	}
}

// checkAllRefused fails for each rule of the kind that rejected no example.
func checkAllRefused(t *testing.T, a *crdtest.Admission, seen map[string]bool) {
	t.Helper()
	all := map[string]bool{}
	collectMessages(a.Structural, all)
	for _, message := range slices.Sorted(maps.Keys(all)) {
		if !seen[message] {
			t.Errorf("no example is refused by the rule %q", message)
		}
	}
}

// TestCRDs validates the generated CRDs as the API server would, and checks their size.
func TestCRDs(t *testing.T) {
	for _, plural := range []string{"felixbrokers", "felixstreams"} {
		t.Run(plural, func(t *testing.T) {
			a := crdtest.Load(t, plural)
			if errs := crdvalidation.ValidateCustomResourceDefinition(t.Context(), a.CRD); len(errs) > 0 {
				t.Error(errs.ToAggregate())
			}
			// `kubectl apply` stores the whole object as JSON in an annotation, whose size is limited.
			text, err := os.ReadFile(filepath.Join(bases, "felix.dev_"+plural+".yaml"))
			if err != nil {
				t.Fatal(err)
			}
			if text, err = yaml.YAMLToJSON(text); err != nil {
				t.Fatal(err)
			}
			if len(text) > 200_000 {
				t.Errorf("%d bytes; 200000 is what every way to apply it takes", len(text))
			}
			// A rule without a message would show users its CEL expression.
			all := map[string]bool{}
			collectMessages(a.Structural, all)
			if all[""] {
				t.Error("a rule has no message")
			}
			if diff := cmp.Diff(a.CRD.Spec.Names.Categories, []string{"felix"}); diff != "" {
				t.Errorf("categories (-got +want)\n%s", diff)
			}
		})
	}
}
