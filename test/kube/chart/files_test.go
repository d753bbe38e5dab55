package chart

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"
)

// root is the repository's directory, and chartDir the chart's.
const (
	root     = "../../.."
	chartDir = root + "/charts/felix"
)

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func readYAML(t *testing.T, name string, into any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(read(t, name)), into); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

// The chart's CRDs and RBAC rules match config/, from which `make manifests` copies them. No CRD is too large for the
// annotation that `kubectl apply` adds.
func TestCopies(t *testing.T) {
	pairs := map[string]string{"config/rbac/role.yaml": "files/role.yaml", "config/rbac/policy.yaml": "files/policy.yaml"}
	if read(t, chartDir+"/files/alerts.yaml") != read(t, root+"/internal/cli/felix/prometheus/alerts.yaml") {
		t.Error("the rules of `felix prometheus rules` differ from the chart's; `make manifests` copies them")
	}
	kinds, err := filepath.Glob(root + "/config/crd/bases/*.yaml")
	if err != nil || len(kinds) != 3 {
		t.Fatalf("kinds %v, %v", kinds, err)
	}
	for _, path := range kinds {
		pairs["config/crd/bases/"+filepath.Base(path)] = "files/crds/" + filepath.Base(path)
		if annotation, err := yaml.YAMLToJSON([]byte(read(t, path))); err != nil || len(annotation) >= 200<<10 {
			t.Errorf("%s as JSON: got %d bytes, %v, want less than 200 KiB", path, len(annotation), err)
		}
	}
	for from, to := range pairs {
		if diff := cmp.Diff(read(t, filepath.Join(root, from)), read(t, filepath.Join(chartDir, to))); diff != "" {
			t.Errorf("%s is not %s; `make manifests` copies it:\n%s", to, from, diff)
		}
	}
	copies, err := filepath.Glob(chartDir + "/files/crds/*")
	if err != nil || len(copies) != len(kinds) {
		t.Errorf("the chart has the kinds %v, %v", copies, err)
	}
}

// leaves collects the values that need their own table row, which is all except maps with entries defined by the chart.
func leaves(prefix string, value any, into map[string]string) {
	fields, ok := value.(map[string]any)
	whole := slices.Contains([]string{"operator.resources", "metrics.dashboard.labels"}, prefix)
	if ok && len(fields) > 0 && !whole {
		for name, field := range fields {
			leaves(strings.TrimPrefix(prefix+"."+name, "."), field, into)
		}
		return
	}
	text, err := json.Marshal(value)
	if err != nil {
		panic("a value that was read cannot be written: " + err.Error())
	}
	if s, ok := value.(string); ok && s != "" {
		text = []byte(s)
	}
	into[prefix] = string(text)
}

// The table in README.md lists exactly the chart's values and their defaults.
func TestValuesAreDocumented(t *testing.T) {
	var values map[string]any
	readYAML(t, chartDir+"/values.yaml", &values)
	want := map[string]string{}
	leaves("", values, want)
	got := map[string]string{}
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-zA-Z.]+)` \\| `([^`]+)` \\|").FindAllStringSubmatch(read(t, chartDir+"/README.md"), -1) {
		got[row[1]] = row[2]
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("values (-values.yaml +README.md):\n%s", diff)
	}
}

func TestSchemaAllowsAnotherNamespacesBroker(t *testing.T) {
	var schema map[string]any
	readYAML(t, chartDir+"/values.schema.json", &schema)
	for _, kind := range []string{"streams", "caches"} {
		node := schema
		for key := range strings.FieldsSeq("properties " + kind + " additionalProperties properties spec properties brokerRef properties namespace") {
			node, _ = node[key].(map[string]any)
		}
		if node == nil {
			t.Errorf("look up %s.*.spec.brokerRef.namespace in the schema: got nothing, want a property", kind)
		}
	}
}

// The schema lists every value and allows no others, so that a misspelt name is rejected.
func TestSchemaKnowsValues(t *testing.T) {
	var values map[string]any
	readYAML(t, chartDir+"/values.yaml", &values)
	var schema map[string]any
	if err := json.Unmarshal([]byte(read(t, chartDir+"/values.schema.json")), &schema); err != nil {
		t.Fatal(err)
	}
	var compare func(path string, schema map[string]any, values map[string]any)
	compare = func(path string, schema map[string]any, values map[string]any) {
		properties, ok := schema["properties"].(map[string]any)
		if !ok {
			return // a free-form map
		}
		if schema["additionalProperties"] != false {
			t.Errorf("%s: the schema takes any name", path)
		}
		for name, value := range values {
			property, ok := properties[name].(map[string]any)
			if !ok {
				t.Errorf("%s.%s is not in the schema", path, name)
				continue
			}
			if text, _ := property["description"].(string); text == "" && path != ".operator.resources" {
				t.Errorf("%s.%s has no description in the schema", path, name)
			}
			if fields, ok := value.(map[string]any); ok {
				compare(path+"."+name, property, fields)
			}
		}
		for name := range properties {
			// Helm adds "global" to every chart.
			if _, ok := values[name]; !ok && name != "global" && !strings.HasPrefix(path, ".operator.resources") {
				t.Errorf("%s.%s is in the schema only", path, name)
			}
		}
	}
	compare("", schema, values)
}

func TestCRDsAreExcludedFromPruning(t *testing.T) {
	for _, plural := range []string{"felixbrokers", "felixcaches", "felixstreams"} {
		var crd struct {
			Metadata struct{ Annotations map[string]string }
		}
		readYAML(t, chartDir+"/files/crds/felix.dev_"+plural+".yaml", &crd)
		for key, want := range map[string]string{
			"argocd.argoproj.io/sync-options": "Prune=false,Delete=false", "kustomize.toolkit.fluxcd.io/prune": "disabled",
		} {
			if got := crd.Metadata.Annotations[key]; got != want {
				t.Errorf("annotation %s of the CRD %s: got %q, want %q", key, plural, got, want)
			}
		}
	}
}
