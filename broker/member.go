package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/base/reach"
	"felix.dev/felix/broker/internal/lifecycle/backend/local"
	"felix.dev/felix/broker/internal/lifecycle/backend/raft"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/lifecycle/followers"
	"felix.dev/felix/broker/internal/lifecycle/metadata"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/internal/lifecycle/salvage"
	"felix.dev/felix/broker/internal/lifecycle/transfer"
	"felix.dev/felix/broker/internal/ops/adminapi"
	"felix.dev/felix/broker/internal/ops/consistency"
	"felix.dev/felix/broker/internal/ops/nodeinfo"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/peer/pki"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/relay"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/broker/server"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/defaults"
	"felix.dev/felix/internal/rules/revocation"
	"felix.dev/felix/internal/transport/network"
)

// member is the mode of a broker in a cluster.
type member struct {
	b          *Broker
	self       quorum.Server
	clusterID  func() string
	book       *cluster.Book
	certFiles  *pki.Files
	peers      *peer.Transport
	node       *quorum.Node
	cluster    *cluster.Cluster
	forwarder  *route.Forwarder
	proxyRelay *relay.Relay // feeds the shards that this broker proxies
	replicas   *raft.Backend
	transfers  *transfer.Service
	salvage    *salvage.Service
	followers  *followers.Service
	reach      *reach.Monitor

	consistency  *consistency.Service
	clusterFacts adminapi.ClusterFacts
	meter        *nodeinfo.Meter

	quarantinedDirCount atomic.Int64       // number of quarantined directories with records; set by scanQuarantine
	caughtUp            atomic.Bool        // set once this broker has been in sync; never cleared
	shardsOpen          atomic.Bool        // set once start has opened the catalog's streams
	stop                context.CancelFunc // cancels the goroutines in tasks; nil before start
	tasks               sync.WaitGroup
}

func (m *member) open(ctx context.Context) error {
	b, cfg := m.b, m.b.cfg.Cluster
	instance, err := datadir.Instance(b.cfg.Volume, b.cfg.path(datadir.InstanceFile))
	if err != nil {
		return err
	}
	m.self = quorum.Server{Node: b.cfg.NodeID, Instance: instance}
	imported, err := b.standaloneCatalog()
	if err != nil {
		return err
	}
	book, err := cluster.OpenBook(b.cfg.FS, b.cfg.DataDir)
	if err != nil {
		return err
	}
	m.book = book
	if err := m.listen(ctx, book); err != nil {
		return err
	}
	m.openReach()
	m.openHandOver()
	store := &metadata.Raft{}
	m.openBackends(store, imported)
	m.node, err = quorum.NewNode(quorum.NodeConfig{
		Self: m.self, Dir: b.cfg.path(datadir.RaftDir), FS: b.cfg.FS, WAL: b.wal, Peer: m.peers, Memory: b.memory,
		Log: b.log, Background: b.background, CheckReachable: m.checkCertificate,
		State: b.raftStateOpener(), Admit: m.replicas.AdmitEntry, AdmitSnapshot: b.admitSnapshot, Metrics: raft.QuorumMetrics(&b.metrics.Quorum),
		SnapshotEntries: b.cfg.Tuning.SnapshotEntries, TrailingBytes: b.cfg.Tuning.TrailingBytes, Observe: b.cfg.Tuning.ObserveRaft,
		Timings: quorum.Timings{
			Heartbeat: time.Duration(cfg.Heartbeat), Election: time.Duration(cfg.Election), Lease: time.Duration(cfg.Lease),
		},
	})
	if err != nil {
		return err
	}
	if err := m.openForwarding(); err != nil {
		return err
	}
	if err := m.openProxy(); err != nil {
		return err
	}
	settings := cfg.settings()
	settings.MaxStreams = b.cfg.Limits.MaxStreams
	m.cluster, err = cluster.New(cluster.Config{
		Self: m.self, Book: book, Found: cfg.shouldBootstrap(m.self.Node), Join: cfg.Join, Import: imported,
		ImportVersion: b.standaloneVersion, Capabilities: b.capabilities, Defaults: b.cfg.release(),
		Broker: catalog.Broker{
			Peer: b.advertisedPeer(), Client: b.cfg.Advertise, Admin: b.advertisedAdmin(), Zone: cfg.Zone, Version: b.cfg.Version,
		},
		Settings: settings, Recover: (*cluster.Recovery)(cfg.Recover), ResumeOffset: resumeOffset,
		Peer: m.peers, Node: m.node, NewMachine: m.replicas.NewMachine, Started: m.replicas.Started, Stopped: m.replicas.Stopped,
		MoveShard: m.transfers.Pull, Served: b.streams.Sync, Facts: b.nodeInfo.Encode, DiskFull: b.reserve.Full, Clock: b.clock,
		Log: b.log, Background: b.background,
		Measure: m.measure, CertificateExpiry: m.certificateExpiry,
		StateMemory: b.env.StateMemory,
		WALFill:     b.walFill,
		RepairAfter: time.Duration(*cfg.RepairAfter),
		CheckShards: func() error { return raft.CheckReplicas(b.cfg.FS, b.cfg.DataDir) },
	})
	if err != nil {
		return err
	}
	store.Cluster, b.upgrades = m.cluster, adminapi.Cluster{Cluster: m.cluster}
	m.transfers.Cluster, m.clusterFacts.Cluster = m.cluster, m.cluster
	m.salvage = &salvage.Service{Env: b.env, Node: m.self.Node, Peers: m.peers, Local: m.transfers.Local, Cluster: m.cluster, Sync: b.streams.Sync}
	m.salvage.Register()
	b.nodeInfo.SetOldCopies(m.transfers.OldCopies)
	m.consistency = consistency.New(consistency.Config{
		Self: m.self.Node, Peers: m.peers, Node: m.node, Catalog: m.cluster.State, Replica: m.replicas.Replica,
		DeleteQuarantined: m.deleteQuarantined,
	})
	b.api.DefaultDurability = catalog.Durability(b.cfg.Cluster.DefaultDurability)
	b.api.Peers = &adminapi.Peers{Node: m.self.Node, Transport: m.peers, Cluster: m.cluster, Log: b.log}
	api := b.api
	api.Loading = func() bool { return !m.shardsOpen.Load() }
	b.api.Peers.Register(api)
	m.followers = followers.New(followers.Config{
		Self: m.self.Node, Peers: m.peers, Cluster: m.cluster, Replica: m.replicas.Replica, Leaving: b.leaving.Load,
		SpreadThreshold: b.cfg.Tuning.SpreadThreshold,
	})
	m.serveKafkaAddress()
	b.openRevocations(store)
	b.revocations.Register()
	adminapi.ClusterSubscriptions{Streams: b.api}.Register()
	return nil
}

// largeSnapshotBytes is the size above which brokers of format version 7 cannot send or receive a Raft snapshot.
const largeSnapshotBytes = 64 << 20

// admitSnapshot implements quorum.NodeConfig.AdmitSnapshot. A rejection does not block the write-ahead log, because
// earlier releases accept writes in the same state.
func (b *Broker) admitSnapshot(bytes int) error {
	if bytes <= cmp.Or(b.cfg.Tuning.LargeSnapshotBytes, largeSnapshotBytes) {
		return nil
	}
	return b.capabilities.Require(capability.LargeSnapshots)
}

// raftStateOpener returns the function that opens the store for Raft terms and votes. It returns nil, which selects
// bbolt, unless the volume is simulated. bbolt works only with the operating system's files.
func (b *Broker) raftStateOpener() func(path string) (quorum.StateStore, error) {
	if b.cfg.Volume == vfs.OS {
		return nil
	}
	return quorum.FileState(b.cfg.FS)
}

// listen opens the peer listener. Incoming connections are not served until start is called.
func (m *member) listen(ctx context.Context, book *cluster.Book) error {
	b, cfg := m.b, m.b.cfg.Cluster
	var err error
	m.certFiles, err = pki.Open(pki.Paths{CA: cfg.CAFile, Cert: cfg.CertFile, Key: cfg.KeyFile}, b.log)
	if err != nil {
		return err
	}
	m.peers, err = peer.Listen(ctx, peer.Config{
		NodeID: m.self.Node, Cluster: book.Cluster, Listen: cfg.Listen, Certificate: m.certFiles.Certificate, CAs: m.certFiles.CAs,
		Recovering: book.Recovering, Resolve: book.Resolve,
		DialNet: cfg.DialNet, Network: b.cfg.Network, MaxCallBytes: 2 * wire.MaxPayload, Log: b.log,
	})
	return err
}

func (m *member) dialer(kind peer.Kind) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, node string) (net.Conn, error) { return m.peers.Dial(ctx, node, kind, "") }
}

func (m *member) openBackends(store *metadata.Raft, imported *catalog.State) {
	b, fetches := m.b, replica.NewFetches()
	m.peers.Handle(peer.KindFetch, func(ctx context.Context, c *peer.Conn) { fetches.Serve(ctx, c) })
	b.env.LeadsMetadata = func() bool {
		leader, _, ok := m.cluster.Leader(catalog.MetadataGroup)
		return ok && leader == m.self.Node
	}
	m.replicas = raft.New(raft.Config{
		Env: b.env, Node: m.self.Node, Store: store, Fetches: fetches, Dial: m.dialer(peer.KindFetch),
		Starting: func() bool { return !m.shardsOpen.Load() },
	})
	m.transfers = transfer.New(b.env, m.self.Node, m.peers, b.cfg.Cluster.MoveBytesPerSecond)
	owned := local.New(local.Config{
		Env: b.env, Journals: b.journals, ReserveOffsets: store.ReserveOffsets, Standalone: imported,
		Node: m.self.Node, Instance: m.self.Instance, Tombstoned: m.tombstoned, Moves: m.transfers,
	})
	backends := b.backends(owned)
	backends[catalog.Quorum] = m.replicas
	b.openRegistry(registry.Config{Store: store, Backends: backends, Cluster: m, Brokers: m.brokers})
	m.meter = nodeinfo.NewMeter(b.cfg.Volume, b.cfg.DataDir, b.streams, b.memory)
	m.transfers.Local, m.transfers.Sync = owned, b.streams.Sync
	m.transfers.Register(fetches)
}

func (m *member) openForwarding() error {
	b := m.b
	receiver, err := route.NewReceiver(route.ReceiverConfig{Table: b.streams, Memory: b.memory, Log: b.log})
	if err != nil {
		return err
	}
	m.peers.Handle(peer.KindForward, func(ctx context.Context, c *peer.Conn) { receiver.Serve(ctx, c) })
	dial := func(ctx context.Context, node string) (net.Conn, error) {
		return m.dialForClients(ctx, node, peer.KindForward, "")
	}
	m.forwarder, err = route.NewForwarder(route.Config{
		Self: m.self.Node, Table: b.streams, Dial: dial, Grace: m.node.Grace, Metrics: b.metrics, Log: b.log,
	})
	return err
}

// start joins the cluster, opens the catalog's streams and finishes any forced recovery. Only ctx limits the join.
func (m *member) start(ctx context.Context) error {
	b := m.b
	m.warnAboutQuarantine()
	b.nodeInfo.Start()
	if !m.cluster.AbandonedRecovery() { // the handshake would report that recovery, and so block the new survivor
		m.peers.Serve()
	}
	if err := m.cluster.Start(ctx); err != nil {
		if errors.Is(err, cluster.ErrRemoved) {
			return m.handleRemoval(ctx, err)
		}
		return err
	}
	if err := datadir.SweepTombstoned(b.cfg.Volume, b.cfg.FS, b.cfg.DataDir, m.tombstoned); err != nil {
		b.log.Warn("failed to remove data of a deleted stream; retrying at the next start", slog.Any("error", err))
	}
	if err := b.streams.Start(ctx); err != nil {
		return errors.Join(m.cluster.Err(), err)
	}
	m.shardsOpen.Store(true)
	m.cluster.MeasureSoon()
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	m.stop = stop
	m.tasks.Go(func() { m.replicas.Run(running, b.streams.Requeue) })
	m.tasks.Go(func() { m.watchCluster(running) })
	m.tasks.Go(func() { m.followers.Run(running) })
	m.tasks.Go(func() { m.reach.Run(running) })
	m.tasks.Go(func() { m.transfers.Run(running) })
	m.tasks.Go(func() { m.cluster.WatchStateMemory(running) })
	if err := m.cluster.FinishRecovery(ctx, m.skipLostOffsets); err != nil {
		return fmt.Errorf("%w. No other broker was fenced, so you can also choose another survivor", err)
	}
	m.startSalvage(ctx, running)
	return b.metrics.CollectCluster(m.clusterMetrics)
}

// watchCluster notifies routing of each leader change, and fails the broker if the cluster stops with an error.
func (m *member) watchCluster(ctx context.Context) {
	leadersChanged := m.cluster.LeadersChanged()
	m.b.env.Routes.Notify()
	for {
		select {
		case <-leadersChanged:
			leadersChanged = m.cluster.LeadersChanged()
			m.b.env.Routes.Notify()
			m.b.env.Changes.NoteAll()
		case <-m.cluster.Done():
			if err := m.cluster.Err(); err != nil {
				m.b.fail(m.withRetainedCopies(err))
			}
			return
		case <-ctx.Done():
			return
		}
	}
}

// measure implements cluster.Config.Measure.
func (m *member) measure() (cluster.Measurement, bool) {
	if !m.shardsOpen.Load() {
		return cluster.Measurement{}, false
	}
	return m.meter.Measure(), true
}

// tombstoned reports whether a stream incarnation has a tombstone and no open replica, so its directory may be removed.
func (m *member) tombstoned(incarnation string) bool {
	return m.cluster.State().Buried(incarnation) && !m.replicas.HasLogs(incarnation)
}

// Forwarder implements registry.Cluster.
func (m *member) Forwarder() *route.Forwarder { return m.forwarder }

// Propagate implements registry.Cluster.
func (m *member) Propagate(ctx context.Context) { m.cluster.Spread(ctx) }

// SyncCatalog implements registry.Cluster.
func (m *member) SyncCatalog(ctx context.Context) error { return m.cluster.Sync(ctx) }

// ClientAddr implements registry.Cluster.
func (m *member) ClientAddr(node string) string {
	broker, _ := m.cluster.State().Broker(node)
	return broker.Client
}

func (m *member) brokers() []wire.Broker {
	var out []wire.Broker
	for _, b := range m.cluster.State().Brokers() {
		if b.Client != "" {
			out = append(out, wire.Broker{NodeID: b.NodeID, Addr: b.Client})
		}
	}
	return slices.Clip(out)
}

func (m *member) configureServer(cfg *server.Config) {
	cfg.Proxy, cfg.AlwaysProxy = proxy{m.proxyRelay, m}, m.b.cfg.Cluster.AlwaysProxy
	cfg.Forward, cfg.KafkaCoordinator = m.proxyRelay.Forward, m.kafkaCoordinator
	cfg.KafkaStore, cfg.Followers = m.kafkaStore(), m.followers
	cfg.Loss = m.loss
}

// kafkaCoordinator implements server.Config.KafkaCoordinator. The metadata leader coordinates all Kafka groups.
func (m *member) kafkaCoordinator() (*stream.Elsewhere, uint64) {
	node, term, _ := m.cluster.Leader(catalog.MetadataGroup)
	if node == m.self.Node {
		return nil, term
	}
	return &stream.Elsewhere{NodeID: node, Addr: m.ClientAddr(node), Generation: term}, term
}

func (m *member) clusterAPI() admin.Cluster {
	return adminapi.Cluster{Cluster: m.cluster, Problems: m.b.problems.Current, Facts: &m.clusterFacts}
}

// RevocationList implements revocation.Lists.
func (m *member) RevocationList(tenant string) *revocation.List {
	return m.cluster.State().Revocations(tenant)
}

func (m *member) checks() []admin.Check { return []admin.Check{m.clusterCheck()} }

// clusterCheck reports not ready until the group leaders report this broker in sync, so that a rolling restart waits
// for it. The broker then stays ready, so that one impaired Raft group does not take its other groups out of service.
func (m *member) clusterCheck() admin.Check {
	c := admin.Check{Name: "cluster", Ready: true}
	problems := m.cluster.Lacks()
	if len(problems) == 0 {
		m.caughtUp.Store(true)
	}
	c.Ready = m.caughtUp.Load()
	c.Message = strings.Join(problems, "; ")
	return c
}

func (m *member) drain(ctx context.Context) error {
	if m.proxyRelay != nil {
		m.proxyRelay.Drain(ctx, nil)
	}
	if m.stop != nil {
		m.stop()
		m.tasks.Wait()
	}
	var errs []error
	if m.cluster != nil {
		errs = append(errs, m.cluster.Close(ctx))
	}
	if m.forwarder != nil {
		errs = append(errs, m.forwarder.Close(ctx))
	}
	return errors.Join(errs...)
}

func (m *member) close(ctx context.Context) error {
	if m.proxyRelay != nil {
		m.proxyRelay.Close()
	}
	var errs []error
	if m.node != nil {
		errs = append(errs, m.node.Close(ctx))
	}
	if m.peers != nil {
		errs = append(errs, m.peers.Close())
	}
	return errors.Join(errs...)
}

// standaloneCatalog returns the catalog from the broker's time as a standalone broker, or nil if there is none. The
// broker imports this catalog when it bootstraps a cluster.
func (b *Broker) standaloneCatalog() (*catalog.State, error) {
	switch _, err := b.cfg.Volume.Stat(b.cfg.path(datadir.CatalogFile)); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil //nolint:nilnil // nil means that there is no catalog to import
	case err != nil:
		return nil, fmt.Errorf("broker: catalog: %w", err)
	}
	c, err := catalog.Open(catalog.Config{FS: b.cfg.Volume, Path: b.cfg.path(datadir.CatalogFile), MaxStreams: b.cfg.Limits.MaxStreams, MustExist: true, Log: b.log, Background: b.background})
	if err != nil {
		return nil, err
	}
	return c.State(), nil
}

func (b *Broker) advertisedPeer() string {
	cfg := b.cfg.Cluster
	if cfg.Advertise != "" {
		return cfg.Advertise
	}
	return dialAddr(b.member.peers.Addr())
}

// advertisedAdmin returns the advertised client host with the admin port, or "" if that port is disabled or dynamic.
func (b *Broker) advertisedAdmin() string {
	bound, port, err := net.SplitHostPort(b.cfg.Admin.Listen)
	host, _, herr := net.SplitHostPort(b.cfg.Advertise)
	if b.cfg.Admin.Disabled || err != nil || herr != nil || port == "0" {
		return ""
	}
	if network.IsLoopback(bound) && b.cfg.release().Has(defaults.AdminPort) {
		return b.cfg.Admin.Listen // the advertised host would not reach it
	}
	return net.JoinHostPort(host, port)
}

// PeerAddr returns the address of the peer listener, or nil outside a cluster.
func (b *Broker) PeerAddr() net.Addr {
	if b.member == nil || b.member.peers == nil {
		return nil
	}
	return b.member.peers.Addr()
}
