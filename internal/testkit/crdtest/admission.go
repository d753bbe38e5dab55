package crdtest

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/listtype"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"sigs.k8s.io/yaml"
)

// Admission defaults and validates objects of one kind.
type Admission struct {
	CRD             *apiextensions.CustomResourceDefinition
	Structural      *schema.Structural
	schemaValidator validation.SchemaValidator
	celValidator    *cel.Validator
}

// crdDir returns the directory of the generated CRDs, from any package of the module.
func crdDir(t *testing.T) string {
	t.Helper()
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		crds := filepath.Join(dir, "config", "crd", "bases")
		if _, err := os.Stat(crds); err == nil {
			return crds
		}
	}
	t.Fatalf("find config/crd/bases: got none (error %v), want it above the working directory", err)
	return ""
}

// The API server's CEL cost limits, for one rule and for all rules of an object.
const (
	perRuleCostLimit = 1_000_000
	costBudget       = 10_000_000
)

// Load reads the generated CRD of a resource.
func Load(t *testing.T, plural string) *Admission {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(crdDir(t), "felix.dev_"+plural+".yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var crd apiextensionsv1.CustomResourceDefinition
	if err := yaml.UnmarshalStrict(text, &crd); err != nil {
		t.Fatal(err)
	}
	apiextensionsv1.SetObjectDefaults_CustomResourceDefinition(&crd)
	a := &Admission{CRD: &apiextensions.CustomResourceDefinition{}}
	if err := apiextensionsv1.Convert_v1_CustomResourceDefinition_To_apiextensions_CustomResourceDefinition(&crd, a.CRD, nil); err != nil {
		t.Fatal(err)
	}
	props, err := apiextensions.GetSchemaForVersion(a.CRD, "v1alpha1")
	if err != nil {
		t.Fatal(err)
	}
	if a.Structural, err = schema.NewStructural(props.OpenAPIV3Schema); err != nil {
		t.Fatal(err)
	}
	if a.schemaValidator, _, err = validation.NewSchemaValidator(props.OpenAPIV3Schema); err != nil {
		t.Fatal(err)
	}
	a.celValidator = cel.NewValidator(a.Structural, true, perRuleCostLimit)
	return a
}

// Errors validates the creation of object or, if old is not nil, an update.
func (a *Admission) Errors(ctx context.Context, object, old map[string]any) field.ErrorList {
	errs := validation.ValidateCustomResource(nil, object, a.schemaValidator)
	errs = append(errs, listtype.ValidateListSetsAndMaps(nil, a.Structural, object)...)
	// Like the API server, skip the CEL rules if a value is missing, too long or of the wrong type.
	for _, err := range errs {
		switch err.Type { //nolint:exhaustive // other errors do not prevent evaluating the rules
		case field.ErrorTypeRequired, field.ErrorTypeTooLong, field.ErrorTypeTooMany, field.ErrorTypeTypeInvalid:
			return errs
		}
	}
	var before any
	if old != nil {
		before = old
	}
	broken, _ := a.celValidator.Validate(ctx, nil, a.Structural, object, before, costBudget)
	return append(errs, broken...)
}

// Read decodes YAML and applies the defaults.
func (a *Admission) Read(t *testing.T, text string) map[string]any {
	t.Helper()
	object := Parse(t, text)
	defaulting.Default(object, a.Structural)
	return object
}

// Parse decodes YAML as the API server does.
func Parse(t *testing.T, text string) map[string]any {
	t.Helper()
	var object map[string]any
	if err := yaml.Unmarshal([]byte(text), &object); err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	// The API server decodes whole numbers as int64, not float64.
	object, ok := floatsToInts(object).(map[string]any)
	if !ok {
		t.Fatal("not an object")
	}
	return object
}

func floatsToInts(value any) any {
	switch v := value.(type) {
	case float64:
		if v == float64(int64(v)) {
			return int64(v)
		}
	case map[string]any:
		for name := range v {
			v[name] = floatsToInts(v[name])
		}
	case []any:
		for i := range v {
			v[i] = floatsToInts(v[i])
		}
	}
	return value
}
