package broker

import (
	"cmp"
	"context"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/base/changes"
	"felix.dev/felix/broker/internal/base/filecache"
	"felix.dev/felix/broker/internal/base/notify"
	"felix.dev/felix/broker/internal/base/readcache"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/backend/local"
	"felix.dev/felix/broker/internal/lifecycle/backend/postgres"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/lifecycle/metadata"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/internal/ops/adminapi"
	"felix.dev/felix/broker/internal/ops/nodeinfo"
	"felix.dev/felix/broker/internal/state/kafkagroups"
	"felix.dev/felix/broker/relay"
	"felix.dev/felix/broker/server"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/inventory"
	"felix.dev/felix/internal/rules/revocation"
)

// mode is the wiring that differs between a standalone broker, a cluster member and a relay.
type mode interface {
	revocation.Lists

	// open creates the metadata store, the backends and the registry.
	open(ctx context.Context) error
	// start runs once the admin API is up. It returns when the broker can serve clients.
	start(ctx context.Context) error
	configureServer(cfg *server.Config)
	clusterAPI() admin.Cluster
	checks() []admin.Check
	// drain runs before client connections are closed, and the close method after. Both run even if open failed.
	drain(ctx context.Context) error
	close(ctx context.Context) error
}

func (b *Broker) chooseMode() {
	switch {
	case b.cfg.Cluster != nil:
		b.member = &member{b: b}
		b.mode = b.member
	case b.cfg.Relay != nil:
		b.relay = &relayMode{b: b}
		b.mode = b.relay
		return
	default:
		b.mode = &standalone{b: b}
	}
	b.capabilities = capability.NewGate(cmp.Or(capability.Version(b.cfg.Tuning.FormatVersion), capability.Supported(b.cfg.Version)))
}

func (b *Broker) openEnv(context.Context) error {
	defaults := &b.cfg.Streams
	b.env = &backend.Env{
		DataDir: b.cfg.DataDir, Volume: b.cfg.Volume, FS: filecache.New(b.cfg.FS, filecache.DefaultLimit()), Capabilities: b.capabilities,
		Shard: b.cfg.shardConfig(), SegmentBytes: defaults.SegmentBytes,
		Fsync:   catalog.Fsync{Mode: catalog.FsyncMode(defaults.Fsync), Every: time.Duration(defaults.FsyncEvery)},
		Reserve: b.reserve, RedirectTime: b.cfg.moveTime(), Routes: &notify.Signal{}, Clock: b.clock, Memory: b.memory, Metrics: b.metrics,
		Log: b.log, Background: b.background, ReadCache: readcache.New(b.memory), Changes: &changes.Feed[stream.Name]{},
		StateMemory: statemem.NewPool(b.memory, b.cfg.NodeID), IndexesTimestamps: b.cfg.Kafka != nil, CompactionDue: make(chan struct{}, 1),
	}
	return nil
}

// backends returns the backends that work both on a standalone broker and in a cluster.
func (b *Broker) backends(owned *local.Backend) map[catalog.Durability]backend.Backend {
	return map[catalog.Durability]backend.Backend{
		catalog.Memory:  owned,
		catalog.Durable: owned,
		catalog.Postgres: &postgres.Backend{
			Env: b.env, Databases: b.databases, Streams: b.streamSpecs,
			Dir: b.cfg.Postgres.Dir, Flat: b.cfg.Postgres.Flat, ShareFiles: b.cfg.Postgres.ShareFiles,
		},
	}
}

func (b *Broker) streamSpecs(yield func(*catalog.StreamSpec) bool) {
	for s := range b.streams.All() {
		if !yield(&s.Entry.Spec) {
			return
		}
	}
}

func (b *Broker) openRegistry(cfg registry.Config) {
	cfg.Routes, cfg.DiskFull, cfg.Log = b.env.Routes, b.reserve.Full, b.log
	cfg.Memory, cfg.Changes, cfg.Now = b.memory, b.env.Changes, b.clock.Now
	cfg.SealsEpochs = func() bool { return b.capabilities.Enabled(capability.SealedEpochs) }
	b.streams = registry.New(cfg)
	b.impaired = adminapi.SelectImpaired(b.streams, b.cfg.NodeID)
	b.api.Registry, b.api.Capabilities, b.api.Now = b.streams, b.capabilities, b.clock.Now
	b.api.Subscribed = adminapi.SelectSubscribed(b.streams, func() *relay.Relay { return b.api.Proxy })
	b.api.Grouped = adminapi.SelectGrouped(b.streams)
	b.api.Defaults = b.streamDefaults
	b.api.DefaultTailBytes = b.cfg.Effective().Streams.TailBytes
	b.nodeInfo = nodeinfo.New(b.streams, b.metrics, b.sampleNodeInfo)
}

// standalone is the mode of a broker that stores its catalog in a file.
type standalone struct {
	b     *Broker
	store *metadata.File
}

func (s *standalone) open(ctx context.Context) error {
	b := s.b
	store, err := metadata.OpenFile(b.cfg.Volume, b.cfg.DataDir, b.cfg.Limits.MaxStreams, b.reserve, b.capabilities, b.log, b.background)
	if err != nil {
		return err
	}
	s.store = store
	// Create the inventory of logs, unless the data is at the baseline version and that version could not be stored.
	// The next start would then infer a later format version from the inventory's existence.
	if stored := b.restoreVersion(store); b.cfg.DataDir != "" && (stored || b.standaloneVersion != capability.Baseline) {
		if err := inventory.Seed(b.cfg.FS, b.cfg.DataDir, store.State()); err != nil {
			b.log.Warn("failed to create the inventory of logs", "error", err)
		}
	}
	if b.cfg.DataDir != "" {
		if err := datadir.Sweep(b.cfg.Volume, b.cfg.FS, b.cfg.DataDir, store.State().List(), b.log); err != nil {
			return err
		}
	}
	b.upgrades = adminapi.Standalone{Store: store, Capabilities: b.capabilities}
	owned := local.New(local.Config{Env: b.env, Journals: b.journals, ReserveOffsets: store.ReserveOffsets, Standalone: store.State()})
	b.openRegistry(registry.Config{Store: store, Backends: b.backends(owned)})
	b.openRevocations(store)
	return b.streams.Start(ctx)
}

// RevocationList implements revocation.Lists.
func (s *standalone) RevocationList(tenant string) *revocation.List {
	return s.store.State().Revocations(tenant)
}

func (s *standalone) configureServer(cfg *server.Config) {
	cfg.KafkaStore = &kafkagroups.Store{
		State: s.store.State, DiskFull: s.b.reserve.Full,
		Write: func(_ context.Context, _ uint64, cmd catalog.StoreKafkaGroups) error {
			return s.store.StoreKafkaGroups(cmd)
		},
	}
}

func (s *standalone) start(context.Context) error {
	s.b.nodeInfo.Start()
	return nil
}

func (*standalone) clusterAPI() admin.Cluster   { return nil }
func (*standalone) checks() []admin.Check       { return nil }
func (*standalone) drain(context.Context) error { return nil }
func (*standalone) close(context.Context) error { return nil }
