package house

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const module = "felix.dev/felix"

// layers assigns each package a layer. A package may import another Felix package only from a strictly lower layer. An
// unlisted subdirectory counts as part of its listed parent (see layerKey).
//
// Every package that isLayered selects must be covered here or in leafPackages, so that the layer of each new package
// is a deliberate choice.
var layers = map[string]int{
	"broker/wire":    0,
	"broker/vfs":     0,
	"broker/udp":     0,
	"broker/bufpool": 0,

	"broker/internal/base/lineage":  0,
	"broker/internal/ops/console":   0,
	"broker/internal/base/ttlcache": 0,
	"broker/internal/access/oidc":   3,

	"broker/internal/base/commitdelay": 0,
	"broker/internal/base/capability":  0,
	"broker/internal/base/memory":      0,

	"internal/background": 0,

	"internal/buildinfo": 0,
	"internal/clusterid": 0,
	"internal/freeport":  0,
	"internal/transport": 0,
	"internal/tuning":    0,

	"broker/wire/frameio":  1,
	"internal/framezip":    1,
	"broker/vfs/faultfs":   1,
	"broker/metrics":       1,
	"broker/seglog":        1,
	"broker/peer/pki":      1,
	"broker/peer/faultnet": 1,

	"broker/internal/base/filecache": 1,
	"broker/internal/base/wallclock": 1,
	"internal/multiplex":             1,

	"broker/wal":     2,
	"broker/catalog": 2,
	"broker/auth":    2,
	"broker/peer":    2,
	"client":         2, // relays use the client to reach their upstream

	"internal/shardstate": 1,
	"internal/logpage":    2,

	"broker/internal/base/statemem":    2,
	"broker/internal/base/producermem": 1,

	"broker/internal/access/readtoken":    3,
	"broker/internal/lifecycle/sizelimit": 3,

	"internal/inventory": 3,
	"internal/statelog":  3,
	"broker/kubeauth":    3,
	"broker/quorum":      3,
	"broker/stream":      3,
	"broker/placement":   3,
	"broker/egress":      4,
	"broker/cluster":     4,
	"broker/pglog":       4,
	"broker/replica":     4,
	"broker/relay":       4,
	"broker/route":       4,

	"broker/internal/state/cache":  4,
	"broker/internal/state/groups": 4,

	"broker/internal/state/kafkagroups": 4,

	"broker/admin":                     5,
	"broker/internal/service":          5,
	"broker/internal/protocol/httpapi": 6,
	"broker/internal/protocol/kafka":   6,
	"broker/internal/protocol/wsapi":   5,
	"internal/steering":                6,
	"broker/internal/protocol/native":  6,
	"broker/server":                    7,

	"broker/internal/base/notify":                0,
	"broker/internal/base/loglimit":              0,
	"broker/internal/lifecycle/datadir":          5,
	"broker/internal/ops/consistency":            6,
	"broker/internal/lifecycle/backend":          6,
	"broker/internal/lifecycle/metadata":         7,
	"broker/internal/lifecycle/backend/local":    8,
	"broker/internal/lifecycle/backend/postgres": 8,
	"broker/internal/lifecycle/backend/raft":     8,
	"broker/internal/lifecycle/backend/relay":    8,
	"broker/internal/lifecycle/registry":         8,
	"broker/internal/ops/nodeinfo":               9,
	"broker/internal/lifecycle/transfer":         9,
	"broker/internal/ops/adminapi":               10,

	"broker": 11,

	"cmd/felix": 12,
	"felixtest": 12,

	"client/otelfelix": 12, // above the broker, so that only applications link OpenTelemetry

	// The operator reaches brokers only through their admin API.
	"api/v1alpha1": 0,

	"controllers/autoscale": 6,

	"controllers/desired": 6,
	"controllers/fleet":   6,
	"controllers/pki":     6,
	"controllers/plan":    6,

	"controllers/status": 7,

	"controllers/felixbroker": 8,
	"controllers/felixstream": 8,

	"controllers":        9,
	"cmd/felix-operator": 10,
	"cmd/kubectl-felix":  13,
}

// protocols are the client protocols. Each calls broker/internal/service, and none may import another.
var protocols = []string{"broker/internal/protocol/httpapi", "broker/internal/protocol/kafka", "broker/internal/protocol/native"}

// leafPackages lists the packages that import no Felix package except each other, so every layer may import them.
var leafPackages = []string{"internal/flagparse", "internal/grouppolicy", "internal/iolock", "internal/kernelmem", "internal/logvalue", "internal/oidcrule", "internal/parse", "internal/prefetch", "internal/rafttrace", "internal/reload", "internal/usertext", "internal/yamlfile"}

// allowedPackages restricts a package further than its layer does, to the listed Felix packages.
var allowedPackages = map[string][]string{
	"client":              {"internal/framezip", "broker/wire", "broker/wire/frameio", "broker/udp", "internal/freeport", "internal/multiplex", "internal/transport"},
	"broker/wire/frameio": {"broker/wire"},
	"broker/vfs/faultfs":  {"broker/vfs"},
	"broker/udp":          {},
	"broker/bufpool":      {},
	"broker/metrics":      {},
	// The felix command uses brokers only through package broker, the admin client and the Go client. It also reads
	// logs and generates keys offline.
	"cmd/felix":        {"broker", "broker/admin", "broker/auth", "broker/catalog", "broker/pglog", "broker/peer/pki", "broker/seglog", "broker/udp", "broker/vfs", "broker/wire", "client", "internal/freeport", "internal/logpage", "internal/shardstate", "internal/statelog", "internal/inventory", "broker/wal", "internal/buildinfo", "internal/steering", "internal/transport"},
	"broker/placement": {"broker/catalog"},

	"felixtest": {"broker", "broker/admin", "broker/auth", "broker/vfs", "client"},

	"client/otelfelix": {"broker/wire", "client"},

	"api/v1alpha1":            {},
	"controllers/autoscale":   {"api/v1alpha1", "broker/admin"},
	"controllers/desired":     {"api/v1alpha1", "broker/admin"},
	"controllers/fleet":       {"api/v1alpha1", "broker/admin"},
	"controllers/pki":         {"api/v1alpha1", "broker/admin"},
	"controllers/plan":        {"api/v1alpha1", "broker/admin"},
	"controllers/status":      controllerImports,
	"controllers/felixbroker": controllerImports,
	"controllers/felixstream": controllerImports,
	"controllers":             append([]string{"controllers/felixbroker", "controllers/felixstream"}, controllerImports...),
	"cmd/felix-operator":      {"controllers"},
	// The plugin uses the operator's object names and the public clients. It embeds felix pub and sub.
	"cmd/kubectl-felix": {"api/v1alpha1", "broker/admin", "broker/wire", "client", "cmd/felix", "controllers/desired", "internal/buildinfo", "internal/steering"},
}

// controllerImports lists the packages that a controller may import.
var controllerImports = []string{
	"api/v1alpha1", "broker/admin", "controllers/autoscale", "controllers/desired", "controllers/fleet", "controllers/pki",
	"controllers/plan", "controllers/status", "internal/clusterid",
}

// allowedModules lists the external modules that a package may import. An unlisted package may import any. Most listed
// packages exclude QUIC and Prometheus, so that they can be tested without a network.
var allowedModules = map[string][]string{
	"api/v1alpha1":         {"k8s.io/api", "k8s.io/apimachinery"},
	"broker/wire":          {},
	"broker/wire/frameio":  {},
	"broker/vfs":           {"golang.org/x/sys"},
	"broker/vfs/faultfs":   {},
	"broker/seglog":        {"golang.org/x/sync", "golang.org/x/sys"},
	"broker/catalog":       {"golang.org/x/sync", "sigs.k8s.io/yaml"},
	"broker/peer":          {"golang.org/x/sync", "golang.org/x/sys"},
	"broker/peer/pki":      {},
	"broker/peer/faultnet": {},
	"broker/auth":          {"github.com/golang-jwt/jwt/v5", "golang.org/x/sync"},
	// The typed Kubernetes clients are not allowed, because they link every Kubernetes API type into the binary.
	"broker/kubeauth": {
		"golang.org/x/sync", "k8s.io/api/authentication/v1", "k8s.io/api/authorization/v1", "k8s.io/apimachinery", "k8s.io/client-go/rest",
	},
	"broker/stream":    {"github.com/cespare/xxhash/v2", "golang.org/x/sync", "golang.org/x/sys", "golang.org/x/time"},
	"broker/placement": {},
	"broker/quorum":    {"github.com/hashicorp/go-hclog", "github.com/hashicorp/raft", "github.com/hashicorp/raft-boltdb/v2", "go.etcd.io/bbolt"},
}

// testOnlyPackages lists the packages that product code must not import.
var testOnlyPackages = []string{
	"testing",
	"github.com/google/go-cmp/cmp",
	"go.uber.org/goleak",
	"pgregory.net/rapid",
	"github.com/rogpeppe/go-internal",
	module + "/felixtest",
	module + "/cmd/felix/backuptest",
	module + "/internal/testkit",
	module + "/broker/vfs/faultfs",
	module + "/broker/peer/faultnet",
	module + "/controllers/fleet/fleettest",
	module + "/cmd/kubectl-felix/internal/kube/kubetest",
}

// pkg contains the fields of `go list -json` that the rules need.
type pkg struct {
	ImportPath string
	Standard   bool
	Imports    []string
}

// layerViolations returns a message for each forbidden import. The standard map lists the standard library packages.
func layerViolations(packages []pkg, standard map[string]bool) []string {
	var violations []string
	for _, p := range packages {
		from, inModule := strings.CutPrefix(p.ImportPath, module+"/")
		if !inModule || !isLayered(from) {
			continue
		}
		fromKey, hasLayer := layerKey(from)
		if slices.Contains(leafPackages, from) {
			fromKey = from
		} else if !hasLayer {
			violations = append(violations, from+": has no layer: assign one in hack/house/layers.go")
			continue
		}
		for _, imported := range p.Imports {
			if reason := importViolation(fromKey, imported, standard); reason != "" {
				violations = append(violations, fmt.Sprintf("%s imports %s: %s", from, strings.TrimPrefix(imported, module+"/"), reason))
			}
		}
	}
	slices.Sort(violations)
	return violations
}

// isLayered reports whether a package's imports are checked. Those under test/, hack/ and internal/testkit/
// are not.
func isLayered(path string) bool {
	if strings.HasPrefix(path+"/", "internal/testkit/") {
		return false
	}
	first, _, _ := strings.Cut(path, "/")
	return slices.Contains([]string{"api", "broker", "client", "cmd", "controllers", "felixtest", "internal"}, first)
}

// layerKey returns the longest key of the layers map that is path or a parent of path. The keys "broker" and
// "controllers" match only themselves, not their subdirectories.
func layerKey(path string) (string, bool) {
	keys := slices.SortedFunc(maps.Keys(layers), func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	for _, key := range keys {
		if path == key || key != "broker" && key != "controllers" && strings.HasPrefix(path, key+"/") {
			return key, true
		}
	}
	return "", false
}

// importViolation returns why a package must not have an import, or "" if it may. fromKey is the package's layerKey,
// or the path of a leaf package.
func importViolation(fromKey, imported string, standard map[string]bool) string {
	if fromKey == "felixtest" && imported == "testing" { // users' tests import felixtest
		return ""
	}
	for _, t := range testOnlyPackages {
		if imported == t || strings.HasPrefix(imported, t+"/") {
			return "it is for tests"
		}
	}
	target, inModule := strings.CutPrefix(imported, module+"/")
	if !inModule {
		allowed, restricted := allowedModules[fromKey]
		if standard[imported] || !restricted || slices.ContainsFunc(allowed, func(m string) bool {
			return imported == m || strings.HasPrefix(imported, m+"/")
		}) {
			return ""
		}
		return fmt.Sprintf("%s may import only the external modules %v", fromKey, allowed)
	}
	if slices.Contains(leafPackages, target) {
		return ""
	}
	targetKey, hasLayer := layerKey(target)
	switch allowed, restricted := allowedPackages[fromKey]; {
	case slices.Contains(leafPackages, fromKey):
		return "a leaf package may import only other leaf packages"
	case !hasLayer:
		return "it has no layer"
	case targetKey == fromKey:
		return ""
	case slices.Contains(protocols, fromKey) && slices.Contains(protocols, targetKey):
		return "protocols share code only through broker/internal/service"
	case targetKey == "broker/admin" && (fromKey == "broker/server" || slices.Contains(protocols, fromKey)):
		return "the client listeners do not depend on the admin API"
	case layers[targetKey] >= layers[fromKey]:
		return fmt.Sprintf("%s is not in a layer below %s", targetKey, fromKey)
	case restricted && !slices.Contains(allowed, targetKey):
		return fmt.Sprintf("%s may import only the Felix packages %v", fromKey, allowed)
	}
	return ""
}
