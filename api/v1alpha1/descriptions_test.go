package v1alpha1_test

import (
	"fmt"
	"strings"
	"testing"

	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema"

	"felix.dev/felix/internal/testkit/crdtest"
)

// TestFieldDescriptions verifies that `kubectl explain` describes every field, with its default and enum values.
func TestFieldDescriptions(t *testing.T) {
	for _, plural := range []string{"felixbrokers", "felixstreams", "felixcaches"} {
		root := crdtest.Load(t, plural).Structural
		for _, name := range []string{"spec", "status"} {
			checkDescription(t, plural+"."+name, root.Properties[name])
		}
	}
}

func checkDescription(t *testing.T, path string, s schema.Structural) {
	t.Helper()
	text := strings.Join(strings.Fields(strings.ReplaceAll(s.Description, `"`, "")), " ")
	if text == "" {
		t.Errorf("%s has no description", path)
	}
	if value := s.Default.Object; value != nil && s.Type != "object" && s.Type != "array" {
		if want := fmt.Sprintf("Defaults to %v", value); !strings.Contains(text, want) {
			t.Errorf("%s: description lacks %q", path, want)
		}
	}
	if s.ValueValidation != nil {
		for _, value := range s.ValueValidation.Enum {
			if !strings.Contains(text, fmt.Sprint(value.Object)) {
				t.Errorf("%s: description lacks the enum value %v", path, value.Object)
			}
		}
	}
	for _, rule := range s.XValidations {
		if rule.Rule == "self == oldSelf" && !strings.Contains(text, "Immutable") {
			t.Errorf("%s: description does not state that the field is immutable", path)
		}
	}
	if s.Items != nil {
		s = *s.Items
	}
	for name, field := range s.Properties {
		checkDescription(t, path+"."+name, field)
	}
}
