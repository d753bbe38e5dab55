package house

import (
	"fmt"
	"slices"
	"strings"
)

const module = "felix.dev/felix"

// layer is a set of components. A component is a package with its subdirectories.
type layer struct {
	name, job string
	// members has components, and directories with a trailing slash, in which each subdirectory is a component. The
	// longest match in any layer wins.
	members string
	// separate forbids imports between the layer's components, except for siblingImports.
	separate bool
}

// layers runs from the top down. A package must not import from a higher layer.
var layers = []layer{
	{"Programs", "Main packages, and helpers that only applications link", "cmd/ felixtest client/otelfelix client/tokens", false},
	{"Command lines", "The commands of `felix` and `kubectl felix`, and the operations that they share", "internal/cli/", false},
	{"Copies", "Backups and mirrors through the admin API, and reads of a stopped broker's files", "internal/copy/", false},
	{"Operator", "Reconciles Kubernetes objects through the admin API", "controllers controllers/ internal/kubewatch internal/sharedbroker", false},
	{"Wiring", "Builds a broker from a `Config`; owns start-up and shutdown", "broker", false},
	{"Operations", "Admin operations, probes, status reports and the web console", "broker/internal/ops/ internal/streamchange", false},
	{"Lifecycle", "Opens, changes, moves and deletes streams", "broker/internal/lifecycle/", false},
	{"Listeners", "Sockets, TLS and connection limits", "broker/server", false},
	{"Protocols", "The framing of each client protocol", "broker/internal/protocol/", true},
	{"Service", "Client operations with their permissions and limits; the admin API's routes and client", "broker/admin broker/internal/service", true},
	{"State machines", "State that is stored and replicated with a shard", "broker/internal/state/", true},
	{"Distribution", "Moves records between shards, brokers and subscribers", "broker/cluster broker/egress broker/pglog broker/relay broker/replica broker/route", true},
	{"Core", "Shards, Raft and replica assignment", "broker/placement broker/quorum broker/stream", true},
	{"Access", "Tokens and identity providers", "broker/auth broker/kubeauth broker/internal/access/", false},
	{
		"Components", "Logs, metadata, peer connections, and the Go client, which relays use",
		"broker/catalog broker/peer broker/peer/faultnet broker/peer/pki broker/seglog broker/wal client internal/format/inventory internal/format/logpage internal/format/statelog", false,
	},
	{
		"Base", "Encodings, shared rules, sockets, files, memory budgets, metrics and CRD types",
		"api/v1alpha1 broker/bufpool broker/metrics broker/udp broker/vfs broker/vfs/faultfs broker/wire broker/wire/frameio broker/internal/base/ " +
			"internal/format/ internal/rules/ internal/transport", false,
	},
	{"Utilities", "Locks, timers, certificates, and the parsing and printing of users' text", "internal/base/ internal/text/", false},
}

// siblingImports has the exceptions to layer.separate. A WebSocket carries HTTP requests.
var siblingImports = map[string]string{"broker/internal/protocol/httpapi": "broker/internal/protocol/wsapi"}

// component is the place of a package in the layers.
type component struct {
	path   string // "" if the package has no layer
	member string // the entry of layer.members that matched
	layer  int    // index in layers
}

// componentOf returns the component of a package. Package broker does not include its subdirectories.
func componentOf(path string) (c component) {
	for i, l := range layers {
		for member := range strings.FieldsSeq(l.members) {
			rest, ok := strings.CutPrefix(path, member)
			child, _, _ := strings.Cut(rest, "/")
			if ok && len(member) > len(c.member) && (rest == "" || strings.HasSuffix(member, "/") || child == "" && member != "broker") {
				c = component{member + child, member, i}
			}
		}
	}
	return c
}

// layerTable returns the table of the architecture page. It expands the internal directories to the
// components of the given packages.
func layerTable(packages []string) string {
	var table strings.Builder
	table.WriteString("| Layer | Directories | Responsibility |\n|---|---|---|\n")
	for _, l := range layers {
		var cells []string
		members := strings.Fields(l.members)
		for _, member := range members {
			var children []string
			for _, p := range packages {
				if c := componentOf(p); c.member == member && c.path == p && p != member {
					children = append(children, strings.TrimPrefix(p, member))
				}
			}
			if len(children) > 0 && strings.Contains(member, "internal/") {
				cells = append(cells, fmt.Sprintf("`%s` (%s)", member, strings.Join(children, ", ")))
			} else if !slices.ContainsFunc(members, func(parent string) bool { return strings.HasPrefix(member, parent+"/") }) {
				cells = append(cells, "`"+member+"`")
			}
		}
		fmt.Fprintf(&table, "| %s | %s | %s |\n", l.name, strings.Join(cells, ", "), l.job)
	}
	return table.String()
}
