package broker

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"log/slog"
	"os"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/access/downstream"
	"felix.dev/felix/broker/internal/base/reach"
	"felix.dev/felix/broker/internal/base/sibling"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	relaybackend "felix.dev/felix/broker/internal/lifecycle/backend/relay"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/internal/ops/adminapi"
	"felix.dev/felix/broker/relay"
	"felix.dev/felix/broker/server"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/rules/problem"
	"felix.dev/felix/internal/rules/revocation"
)

// relayMode is the mode of a broker that serves the streams of an upstream.
type relayMode struct {
	b        *Broker
	id       string // unique id of this relay, which reveals loops and distinguishes the relays of one host
	upstream *relaybackend.Upstream
	pool     *relaybackend.Pool // relays with the same upstream; nil if open failed
	siblings *sibling.Endpoint  // nil without a pool
}

func (r *relayMode) open(ctx context.Context) (err error) {
	b, cfg := r.b, r.b.cfg.Relay
	r.id = b.cfg.NodeID + "." + rand.Text()[:8]
	for _, warning := range cfg.Upstream.tokenWarnings() {
		b.log.Warn(warning)
	}
	shard := b.cfg.shardConfig()
	shard.Clock, shard.Memory = b.clock, b.memory
	shard.Changes = b.env.Changes
	b.downstream = &downstream.Tracker{
		Self:    r.id,
		Current: func(tenant string) downstream.Snapshot { return r.upstream.Relay.Revocations(tenant) },
		Retain:  func(tenant string) func() { return r.upstream.Relay.RetainRevocations(tenant) },
	}
	r.upstream, err = relaybackend.New(relay.Config{
		Client: func(tenant string) (client.Config, error) { return cfg.Upstream.clientConfig(tenant, &b.cfg) },
		Self:   r.id, Shard: shard, Downstream: b.downstream,
		IdleTimeout: time.Duration(cfg.IdleTimeout), HistoryReaders: cfg.HistoryReaders, Backfill: cfg.Backfill, RingBytes: cfg.RingBytes,
		MaxStreams: b.cfg.Limits.MaxStreams, Metrics: b.metrics, Log: b.log,
	}, r.reconcile)
	if err != nil {
		return err
	}
	self := wire.Broker{NodeID: b.cfg.NodeID}
	if !cfg.PrivatePool {
		self.Addr = b.cfg.Advertise
	}
	r.pool = relaybackend.NewPool(self, cfg.Pool, cfg.PoolSRV, b.log)
	b.openRegistry(registry.Config{
		Store: r.upstream, Backends: map[catalog.Durability]backend.Backend{catalog.Memory: r.upstream}, Brokers: r.topology,
	})
	if err := r.openHandOver(); err != nil {
		return err
	}
	return b.streams.Start(ctx)
}

// topology returns the relays that clients learn of.
func (r *relayMode) topology() []wire.Broker {
	if cfg := &r.b.cfg; cfg.Relay.PrivatePool {
		return []wire.Broker{{NodeID: cfg.NodeID, Addr: cfg.Advertise}}
	}
	return r.pool.Brokers()
}

// redirects returns the relays to which a shutdown redirects subscribers.
func (r *relayMode) redirects() []*stream.Moved {
	if r.b.cfg.Relay.PrivatePool {
		return nil
	}
	return r.pool.Others()
}

func (r *relayMode) reconcile(name catalog.Name) {
	ctx, cancel := context.WithTimeout(context.Background(), backend.OperationTimeout)
	defer cancel()
	_ = r.b.streams.Reconcile(ctx, name) // the registry retries a failed reconcile
}

func (r *relayMode) start(context.Context) error {
	r.b.log.Info("relay is starting", slog.String("relay_id", r.id)) // 'felix token revoke' names relays by this id
	r.b.nodeInfo.Start()
	return nil
}

func (r *relayMode) configureServer(cfg *server.Config) {
	cfg.Directory, cfg.RelayID = relayDirectory{r.b.streams, r.upstream}, r.id
	cfg.Describe, cfg.Refresh, cfg.UpstreamPlacement = r.upstream.Describe, r.upstream.Relay.Refresh, r.upstream.Relay.ConfirmPlacement
	cfg.Forward, cfg.Loss = r.upstream.Relay.Forward, r.loss
	cfg.Siblings = r.siblings
}

// loss implements server.Config.Loss. A relay that knows of no other relay reports none, because its clients would return.
func (r *relayMode) loss() *reach.Loss {
	if !r.upstream.Relay.UpstreamLost() {
		return nil
	}
	others := len(r.pool.Addrs())
	if r.b.cfg.Relay.PrivatePool {
		others-- // a private pool lists this relay too
	}
	if others <= 0 {
		return nil
	}
	return &reach.Loss{Upstream: true, Isolated: true}
}

func (r *relayMode) clusterAPI() admin.Cluster {
	cfg := &r.b.cfg
	return adminapi.Relay{
		Node: cfg.NodeID, Client: cfg.Advertise, Version: cfg.Version, Info: r.b.nodeInfo, Problems: r.b.problems.Current,
		Upstream: func() admin.Check { return r.b.problemCheck(problem.CheckUpstream) },
	}
}

// RevocationList implements revocation.Lists.
func (r *relayMode) RevocationList(tenant string) *revocation.List {
	return r.upstream.Relay.RevocationList(tenant)
}

// awaitFirstList waits for upstream's first answer about the tenant of a verified token. The relay's own upstream token
// does not wait, because upstream checks it, and because relays in a loop would wait for each other.
func (r *relayMode) awaitFirstList(ctx context.Context, tenant, token string) error {
	if r.upstream.Relay.AwaitRevocations(ctx, tenant, 0) == nil {
		return nil
	}
	u := &r.b.cfg.Relay.Upstream
	own, err := os.ReadFile(cmp.Or(u.Tokens[tenant], u.TokenFile))
	if err == nil && subtle.ConstantTimeCompare(bytes.TrimSpace(own), []byte(token)) == 1 {
		return nil
	}
	return r.upstream.Relay.AwaitRevocations(ctx, tenant, firstListTimeout)
}

func (*relayMode) checks() []admin.Check { return nil }

func (r *relayMode) drain(ctx context.Context) error {
	if r.pool != nil {
		r.upstream.Relay.Drain(ctx, r.redirects())
	}
	return nil
}

func (r *relayMode) close(context.Context) error {
	if r.pool != nil {
		r.upstream.Relay.Close()
		r.pool.Close()
	}
	return nil
}

// relayDirectory is a server.Directory that opens an upstream stream when a client first uses it.
type relayDirectory struct {
	*registry.Registry

	upstream *relaybackend.Upstream
}

// Stream implements server.Directory.
func (d relayDirectory) Stream(name stream.Name) (*stream.Stream, error) {
	if catalog.Name(name).IsCache() {
		return d.Registry.Stream(name)
	}
	return d.open(name)
}

// Cache implements server.CacheDirectory. A relay receives only a cache's change log, not its current contents.
func (d relayDirectory) Cache(name stream.Name) (*stream.Stream, error) {
	return d.open(stream.Name(catalog.CacheName(name.Tenant, name.Namespace, name.Stream)))
}

// UpstreamIncarnation returns the group incarnation that an open stream has upstream, or "" if it is unknown.
func (d relayDirectory) UpstreamIncarnation(name stream.Name) string {
	return d.upstream.Relay.GroupIncarnation(name)
}

// UpstreamLacksShard reports whether upstream confirms that a stream has no such shard.
func (d relayDirectory) UpstreamLacksShard(ctx context.Context, name stream.Name, shard uint32) bool {
	return d.upstream.Relay.LacksShard(ctx, name, shard)
}

func (d relayDirectory) open(name stream.Name) (*stream.Stream, error) {
	if s, err := d.Entry(name); err == nil {
		return s, nil
	}
	if err := d.upstream.Request(name); err != nil {
		return nil, err
	}
	if s, err := d.Entry(name); err == nil {
		return s, nil
	}
	return nil, backend.NotReady("the relay is reopening the stream", nil)
}
