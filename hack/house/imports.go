package house

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// leafPackages lists the packages above the lowest layer that import only that layer and each other.
var leafPackages = []string{
	"internal/format/groupformat", "internal/format/mirrorstatus", "internal/rules/defaults", "internal/rules/grouppolicy", "internal/rules/oidcrule",
	"internal/rules/offsetgap", "internal/rules/oldbroker", "internal/rules/mirrorrole", "internal/rules/problem", "internal/rules/revocation",
}

// isLeaf reports whether every package may import a component.
func (c component) isLeaf() bool {
	return c.layer == len(layers)-1 || slices.Contains(leafPackages, c.path)
}

// toolImports lists what the felix command and its libraries may import. They use brokers only through package broker,
// the admin client and the Go client. They also read logs and generate keys offline.
var toolImports = []string{
	"broker", "broker/admin", "broker/auth", "broker/catalog", "broker/pglog", "broker/peer/pki", "broker/seglog", "broker/udp", "broker/vfs",
	"broker/wal", "broker/wire", "client", "internal/cli/bench", "internal/cli/clusterops", "internal/cli/demo", "internal/cli/devcluster",
	"internal/cli/settings", "internal/copy/", "internal/format/", "internal/format/inventory", "internal/format/logpage", "internal/format/statelog",
	"internal/rules/", "internal/streamchange", "internal/transport",
}

// allowedPackages restricts a package further than its layer does, to the listed Felix packages.
var allowedPackages = map[string][]string{
	"client":              {"broker/wire", "broker/wire/frameio", "broker/udp", "internal/rules/connsettings", "internal/rules/shardplan", "internal/transport"},
	"broker/wire/frameio": {"broker/wire"},
	"broker/vfs/faultfs":  {"broker/vfs"},
	"broker/wire":         {},
	"broker/vfs":          {},
	"broker/udp":          {},
	"broker/auth":         {"broker/vfs", "broker/internal/base/ttlcache"},
	"broker/bufpool":      {},
	"broker/metrics":      {},
	"cmd/felix":           append([]string{"internal/cli/felix"}, toolImports...),
	"internal/cli/":       toolImports,
	"internal/copy/":      toolImports,
	"broker/placement":    {"broker/catalog", "broker/internal/base/repair"},

	"felixtest": {"broker", "broker/admin", "broker/auth", "broker/vfs", "client"},

	"client/otelfelix": {"broker/wire", "client"},
	"client/tokens":    {"broker/auth", "broker/vfs"},

	"api/v1alpha1":          {},
	"controllers/autoscale": {"api/v1alpha1", "broker/admin"},
	"controllers/desired":   {"api/v1alpha1", "broker/admin", "controllers/internal"},
	"controllers/fleet":     {"api/v1alpha1", "broker/admin"},
	"controllers/pki":       {"api/v1alpha1", "broker/admin"},
	"controllers/plan":      {"api/v1alpha1", "broker/admin", "controllers/internal"},
	"controllers/":          controllerImports,
	"controllers":           append([]string{"controllers/felixbroker", "controllers/felixstream"}, controllerImports...),
	"internal/sharedbroker": {"api/v1alpha1", "controllers/desired"},
	"cmd/felix-operator":    {"api/v1alpha1", "controllers", "internal/kubewatch"},
	"cmd/kubectl-felix":     {"internal/cli/kubectl"},
	// The plugin uses the operator's object names, CA and volume checks, and the public clients. It embeds felix pub and sub.
	"internal/cli/kubectl": {
		"api/v1alpha1", "broker/admin", "broker/wire", "client", "controllers/desired", "controllers/pki", "controllers/plan",
		"internal/cli/felix", "internal/cli/settings", "internal/cli/clusterops", "internal/rules/sharing", "internal/sharedbroker",
	},
}

// controllerImports lists the packages that a controller may import.
var controllerImports = []string{
	"api/v1alpha1", "broker/admin", "controllers/autoscale", "controllers/desired", "controllers/fleet", "controllers/pki",
	"controllers/plan", "controllers/status", "controllers/internal", "internal/rules/clusterid", "internal/rules/sharing", "internal/sharedbroker",
	"internal/streamchange",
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
		"github.com/hashicorp/golang-lru/v2",
	},
	"broker/stream":    {"github.com/cespare/xxhash/v2", "github.com/tidwall/btree", "golang.org/x/sync", "golang.org/x/sys", "golang.org/x/time"},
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
	module + "/broker/internal/brokertest",
	module + "/broker/vfs/faultfs",
	module + "/broker/peer/faultnet",
	module + "/controllers/fleet/fleettest",
	module + "/internal/cli/kubectl/kube/kubetest",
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
		c := componentOf(from)
		if c.path == "" {
			violations = append(violations, from+": has no layer: move it to a layer's directory")
			continue
		}
		for _, imported := range p.Imports {
			if reason := cmp.Or(importViolation(c, imported, standard), backendViolation(from, imported)); reason != "" {
				violations = append(violations, fmt.Sprintf("%s imports %s: %s", from, strings.TrimPrefix(imported, module+"/"), reason))
			}
		}
	}
	slices.Sort(violations)
	return violations
}

// isLayered reports whether a package's imports are checked. Those under test/ and hack/, and the shared
// fixtures, are not.
func isLayered(path string) bool {
	if strings.HasPrefix(path+"/", "internal/testkit/") || strings.HasPrefix(path+"/", "broker/internal/brokertest/") {
		return false
	}
	first, _, _ := strings.Cut(path, "/")
	return slices.Contains([]string{"api", "broker", "client", "cmd", "controllers", "felixtest", "internal"}, first)
}

// backendsDir has one subdirectory for each backend.
const backendsDir = "broker/internal/lifecycle/backend/"

// backendViolation is like importViolation for imports between backends, which belong to one component.
func backendViolation(from, imported string) string {
	source, fromBackend := strings.CutPrefix(from, backendsDir)
	target, toBackend := strings.CutPrefix(imported, module+"/"+backendsDir)
	if name, _, _ := strings.Cut(source, "/"); fromBackend && toBackend && !strings.HasPrefix(target+"/", name+"/") {
		return "backends share code only through package backend"
	}
	return ""
}

// importViolation returns why a package must not have an import, or "" if it may.
func importViolation(from component, imported string, standard map[string]bool) string {
	if from.path == "felixtest" && imported == "testing" { // users' tests import felixtest
		return ""
	}
	for _, t := range testOnlyPackages {
		if imported == t || strings.HasPrefix(imported, t+"/") {
			return "it is for tests"
		}
	}
	target, inModule := strings.CutPrefix(imported, module+"/")
	if !inModule {
		allowed, restricted := allowedModules[from.path]
		if standard[imported] || !restricted || slices.ContainsFunc(allowed, func(m string) bool {
			return imported == m || strings.HasPrefix(imported, m+"/")
		}) {
			return ""
		}
		return fmt.Sprintf("%s may import only the external modules %v", from.path, allowed)
	}
	to := componentOf(target)
	if to.isLeaf() {
		return ""
	}
	allowed, restricted := allowedPackages[from.path]
	if !restricted {
		allowed, restricted = allowedPackages[from.member]
	}
	switch {
	case from.isLeaf():
		return "a leaf package may import only other leaf packages"
	case to.path == "":
		return "it has no layer"
	case to.path == from.path:
		return ""
	case to.layer == from.layer && layers[to.layer].separate && siblingImports[from.path] != to.path:
		return "the components of the layer " + layers[to.layer].name + " share code only through lower layers"
	case strings.HasPrefix(target, backendsDir) && from.path == "broker/internal/lifecycle/registry":
		return "the reconciler knows backends only by their interface"
	case to.path == "broker/admin" && (from.path == "broker/server" || from.member == "broker/internal/protocol/"):
		return "the client listeners do not depend on the admin API"
	case to.layer < from.layer:
		return fmt.Sprintf("%s is in a layer above %s", to.path, from.path)
	case to.path == "client" && strings.HasPrefix(from.path, "broker/") && from.path != "broker/relay":
		return "of the broker's parts, only relays use the client"
	case restricted && !slices.Contains(allowed, to.path) && !slices.Contains(allowed, to.member):
		return fmt.Sprintf("%s may import only the Felix packages %v", from.path, allowed)
	}
	return ""
}
