package parts

import (
	"context"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/backend/raft"
	"felix.dev/felix/broker/internal/lifecycle/backend/relay"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/internal/lifecycle/transfer"
	"felix.dev/felix/broker/internal/ops/adminapi"
	"felix.dev/felix/broker/internal/ops/consistency"
	"felix.dev/felix/broker/internal/ops/nodeinfo"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/broker/wire"
)

// Of returns the parts of a started *broker.Broker. Package broker imports this package, and sets this hook when it is
// initialized.
var Of func(broker interface{ CAFile() string }) *Broker

// Broker contains the components of a broker and some of its unexported methods.
type Broker struct {
	Config     any // the broker's own *broker.Config, with its defaults
	API        adminapi.Streams
	ClusterAPI admin.Cluster // nil on a standalone broker
	DevKeys    *auth.KeySet
	Env        *backend.Env
	Metrics    *prometheus.Registry
	NodeInfo   *nodeinfo.Collector
	Reserve    *datadir.Reserve
	Streams    *registry.Registry
	Upstream   *relay.Upstream // nil except on a relay
	WAL        *wal.Log

	AdminRecords func(w http.ResponseWriter, r *http.Request, operator bool) error
	GroupRequest func(context.Context, wire.ShardRequest) (wire.Message, error)
	KeySet       func(tenant string) (*auth.KeySet, error)
	Check        func(name string) admin.Check // a readiness check that reports findings
	Readiness    func(context.Context) []admin.Check
	WatchMemory  func(ctx context.Context, detect func() (memory.Limit, error))

	StreamObject, CacheObject func(ctx context.Context, tenant, namespace, name string) (objectNamespace, object string, err error)

	// The remaining fields are set only on a cluster member.
	Cluster      *cluster.Cluster
	Consistency  *consistency.Service
	RaftNode     *quorum.Node
	Replicas     *raft.Backend
	Self         quorum.Server
	Transfers    *transfer.Service
	ClusterCheck func() admin.Check
}
