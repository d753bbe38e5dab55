//go:build compat

package compat

import (
	"fmt"
	"io/fs"
	"os"
	"testing"

	"sigs.k8s.io/yaml"

	"felix.dev/felix/internal/testkit"
)

func TestChartValues(t *testing.T) {
	t.Parallel()
	forEachRelease(t, func(t *testing.T, released *build) {
		const values, schema = "charts/felix/values.yaml", "charts/felix/values.schema.json"
		checkKept(t, leaves("values", readYAML(t, released.dir, values)), leaves("values", readYAML(t, current.dir, values)))
		checkSchema(t, "values", readYAML(t, released.dir, schema), readYAML(t, current.dir, schema))
	})
}

func TestCRDs(t *testing.T) {
	t.Parallel()
	forEachRelease(t, func(t *testing.T, released *build) {
		for _, dir := range []string{"config/crd/bases", "charts/felix/files/crds"} {
			files, err := fs.Glob(os.DirFS(released.dir), dir+"/*.yaml")
			if err != nil || len(files) == 0 {
				t.Fatalf("no released CRDs in %s: %v", dir, err)
			}
			for _, file := range files {
				t.Run(file, func(t *testing.T) {
					before, schemasBefore := readCRD(t, released, file)
					after, schemasAfter := readCRD(t, current, file)
					checkKept(t, before, after)
					for version, schema := range schemasBefore {
						checkSchema(t, version, schema, schemasAfter[version])
					}
				})
			}
		}
	})
}

// readCRD returns a CRD's names, scope, versions and subresources, and the schema of each version.
func readCRD(t *testing.T, b *build, file string) (items []string, schemas map[string]object) {
	t.Helper()
	spec := as[object](readYAML(t, b.dir, file)["spec"])
	for _, key := range []string{"group", "names", "scope"} {
		items = append(items, leaves(key, spec[key])...)
	}
	schemas = map[string]object{}
	for _, v := range as[[]any](spec["versions"]) {
		version := as[object](v)
		name := as[string](version["name"])
		for _, key := range []string{"served", "subresources", "selectableFields"} {
			items = append(items, leaves(name+"."+key, version[key])...)
		}
		schemas[name] = as[object](as[object](version["schema"])["openAPIV3Schema"])
	}
	return items, schemas
}

func checkSchema(t *testing.T, name string, before, after object) {
	t.Helper()
	if before["properties"] == nil {
		t.Fatalf("%s: the released schema has no properties", name)
	}
	for _, b := range schemaBreaks(name, before, after) {
		t.Error(b)
	}
}

// leaves lists every path in a YAML value, with the value of each scalar.
func leaves(path string, value any) []string {
	all := []string{path}
	switch value := value.(type) {
	case nil:
		return nil
	case object:
		for key, v := range value {
			all = append(all, leaves(path+"."+key, v)...)
		}
	case []any:
		for _, v := range value {
			all = append(all, leaves(path+"[]", v)...)
		}
	default:
		return []string{fmt.Sprintf("%s = %#v", path, value)}
	}
	return all
}

func readYAML(t *testing.T, path ...string) object {
	t.Helper()
	var o object
	testkit.Must(t, yaml.Unmarshal(testkit.ReadFile(t, path...), &o))
	return o
}
