package house

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestLayers verifies that packages import only from lower layers.
func TestLayers(t *testing.T) {
	standard := map[string]bool{}
	var packages []pkg
	for _, p := range list(t, "-deps", "./...") {
		if p.Standard {
			standard[p.ImportPath] = true
			continue
		}
		packages = append(packages, p.pkg)
	}
	for _, broken := range layerViolations(packages, standard) {
		t.Error(broken)
	}
}

func TestLayerViolations(t *testing.T) {
	standard := map[string]bool{"io": true, "testing": true, "net/http": true}
	for _, c := range []struct {
		name, from string
		imports    []string
		want       []string
	}{
		{name: "down", from: "broker/stream", imports: []string{"io", module + "/broker/seglog", module + "/broker/wire"}},
		{name: "down by two", from: "broker/server", imports: []string{module + "/broker/auth", "github.com/quic-go/quic-go"}},
		{name: "own folder", from: "broker/seglog/segment", imports: []string{module + "/broker/seglog"}},
		{name: "assembly", from: "broker", imports: []string{module + "/broker/server", module + "/broker/admin"}},
		{name: "tests and tools are free", from: "test/chaos", imports: []string{module + "/broker/server", "testing"}},
		{name: "somebody else's module", from: "client", imports: []string{"github.com/quic-go/quic-go"}},
		{name: "test kit is exempt", from: "internal/testkit/simcluster", imports: []string{module + "/broker", "testing"}},
		{name: "leaf imports a leaf", from: "internal/reload", imports: []string{"io", module + "/internal/iolock"}},
		{
			name: "leaf imports a layer", from: "internal/parse", imports: []string{module + "/broker/wire", "testing"},
			want: []string{
				"internal/parse imports broker/wire: a leaf package may import only other leaf packages",
				"internal/parse imports testing: it is for tests",
			},
		},
		{
			name: "internal package imports a higher layer", from: "internal/statelog", imports: []string{module + "/broker/replica"},
			want: []string{"internal/statelog imports broker/replica: broker/replica is not in a layer below internal/statelog"},
		},
		{
			name: "internal package without a layer", from: "internal/misc", imports: []string{"io"},
			want: []string{"internal/misc: has no layer: assign one in hack/house/layers.go"},
		},
		{
			name: "up", from: "broker/stream", imports: []string{module + "/broker/egress"},
			want: []string{"broker/stream imports broker/egress: broker/egress is not in a layer below broker/stream"},
		},
		{
			name: "sideways", from: "broker/route", imports: []string{module + "/broker/egress"},
			want: []string{"broker/route imports broker/egress: broker/egress is not in a layer below broker/route"},
		},
		{
			name: "listeners and admin API", from: "broker/server", imports: []string{module + "/broker/admin"},
			want: []string{"broker/server imports broker/admin: the client listeners do not depend on the admin API"},
		},
		{
			name: "protocol imports a protocol", from: "broker/internal/protocol/native",
			imports: []string{module + "/broker/internal/service", module + "/broker/internal/protocol/httpapi"},
			want:    []string{"broker/internal/protocol/native imports broker/internal/protocol/httpapi: protocols share code only through broker/internal/service"},
		},
		{
			name: "protocol imports the listeners", from: "broker/internal/protocol/httpapi", imports: []string{module + "/broker/server"},
			want: []string{"broker/internal/protocol/httpapi imports broker/server: broker/server is not in a layer below broker/internal/protocol/httpapi"},
		},
		{
			name: "service imports a protocol", from: "broker/internal/service", imports: []string{module + "/broker/internal/protocol/native"},
			want: []string{"broker/internal/service imports broker/internal/protocol/native: broker/internal/protocol/native is not in a layer below broker/internal/service"},
		},
		{
			name: "client into the broker", from: "client", imports: []string{module + "/broker/vfs"},
			want: []string{"client imports broker/vfs: client may import only the Felix packages [" + strings.Join(allowedPackages["client"], " ") + "]"},
		},
		{
			name: "wire with a module", from: "broker/wire", imports: []string{"golang.org/x/sys/unix"},
			want: []string{"broker/wire imports golang.org/x/sys/unix: broker/wire may import only the external modules []"},
		},
		{
			name: "test helper in the product", from: "broker/seglog", imports: []string{"testing", module + "/broker/vfs/faultfs"},
			want: []string{"broker/seglog imports broker/vfs/faultfs: it is for tests", "broker/seglog imports testing: it is for tests"},
		},
		{name: "an operator", from: "controllers/plan", imports: []string{module + "/api/v1alpha1", module + "/broker/admin", "k8s.io/api/core/v1"}},
		{
			name: "an operator that reaches into a broker", from: "controllers/plan", imports: []string{module + "/broker/catalog"},
			want: []string{"controllers/plan imports broker/catalog: controllers/plan may import only the Felix packages [api/v1alpha1 broker/admin]"},
		},
		{
			name: "an API of more than types", from: "api/v1alpha1", imports: []string{"sigs.k8s.io/controller-runtime/pkg/scheme"},
			want: []string{"api/v1alpha1 imports sigs.k8s.io/controller-runtime/pkg/scheme: api/v1alpha1 may import only the external modules [k8s.io/api k8s.io/apimachinery]"},
		},
		{
			name: "a controller without a place", from: "controllers/misc", imports: []string{"io"},
			want: []string{"controllers/misc: has no layer: assign one in hack/house/layers.go"},
		},
		{
			name: "no place", from: "broker/misc", imports: []string{"io"},
			want: []string{"broker/misc: has no layer: assign one in hack/house/layers.go"},
		},
		{
			name: "towards no place", from: "cmd/felix", imports: []string{module + "/hack/house"},
			want: []string{"cmd/felix imports hack/house: it has no layer"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := layerViolations([]pkg{{ImportPath: module + "/" + c.from, Imports: c.imports}}, standard)
			if diff := cmp.Diff(got, c.want); diff != "" {
				t.Errorf("(-got +want)\n%s", diff)
			}
		})
	}
}

// Every directory that the tables mention has a layer, so that a move cannot leave an ineffective rule behind.
func TestLayerTablesAreConsistent(t *testing.T) {
	exists := map[string]bool{}
	for _, p := range list(t, "./...") {
		exists[strings.TrimPrefix(p.ImportPath, module+"/")] = true
	}
	for home := range layers {
		if !exists[home] {
			t.Errorf("level names %s, which is no package", home)
		}
	}
	for home, targets := range allowedPackages {
		for _, name := range append([]string{home}, targets...) {
			if _, ok := layers[name]; !ok {
				t.Errorf("only[%s] names %s, which has no level", home, name)
			}
		}
	}
	for home := range allowedModules {
		if _, ok := layers[home]; !ok {
			t.Errorf("outside names %s, which has no level", home)
		}
	}
}
