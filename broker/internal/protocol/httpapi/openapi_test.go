package httpapi

import (
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"felix.dev/felix/internal/testkit"
)

func TestOpenAPIMatchesTheCode(t *testing.T) {
	type parameter struct {
		Name, In string
		Ref      string `json:"$ref"`
	}
	var doc struct {
		Paths      map[string]map[string]struct{ Parameters []parameter }
		Components struct {
			Parameters map[string]parameter
			Schemas    map[string]struct{ Properties map[string]any }
		}
	}
	testkit.Must(t, yaml.Unmarshal(testkit.ReadFile(t, "../../../../docs/reference/http-api.openapi.yaml"), &doc))
	code, documented := map[string][]string{}, map[string][]string{}
	for route, methods := range routes {
		for method, op := range methods {
			code[strings.ToLower(method)+route] = slices.DeleteFunc(slices.Clone(op.params), func(p string) bool { return p == tokenParam })
		}
	}
	for route, methods := range doc.Paths {
		for method, op := range methods {
			if routes[route] != nil { // an operation can have no parameters
				documented[method+route] = nil
			}
			for _, p := range op.Parameters {
				if p.Ref != "" {
					p = doc.Components.Parameters[path.Base(p.Ref)]
				}
				if p.In != "path" && p.In != "header" {
					documented[method+route] = append(documented[method+route], p.Name)
				}
			}
		}
	}
	for name, v := range map[string]any{
		"Receipt": receipt{}, "Page": pageBody{}, "Record": record{}, "Header": header{}, "Gap": gap{}, "Error": errorBody{}, "Detail": errorDetail{},
		"Change": change{}, "PutResult": putResult{}, "DeleteResult": deleteResult{},
		"ReadToken": readTokenBody{}, "RecordReceipt": recordReceipt{},
	} {
		for field := range reflect.TypeOf(v).Fields() {
			code[name] = append(code[name], strings.Split(field.Tag.Get("json"), ",")[0])
		}
		slices.Sort(code[name])
		documented[name] = slices.Sorted(maps.Keys(doc.Components.Schemas[name].Properties))
	}
	if diff := cmp.Diff(code, documented); diff != "" {
		t.Errorf("-code +documented:\n%s", diff)
	}
}
