package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus/collectors"
	"sigs.k8s.io/yaml"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/internal/base/loglimit"
	"felix.dev/felix/broker/internal/lifecycle/backend/local"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/lifecycle/sizelimit"
	"felix.dev/felix/broker/internal/ops/adminapi"
	"felix.dev/felix/broker/internal/ops/monitor"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/broker/server"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/rules/problem"
)

// Start starts a broker, which serves until Shutdown. ctx applies only to the start-up. If
// Start fails, it releases everything that it acquired.
func Start(ctx context.Context, cfg Config) (*Broker, error) {
	b, err := start(ctx, cfg)
	// After these errors, a second start quarantines the old data and can succeed. Metrics cannot be registered twice,
	// so a caller that supplies Config.Registry must restart the broker itself.
	if (errors.Is(err, errQuarantine) || errors.Is(err, cluster.ErrDiverged)) && cfg.Registry == nil {
		return start(ctx, cfg)
	}
	return b, err
}

func start(ctx context.Context, cfg Config) (*Broker, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	cfg.restoreJoinedNodeID()
	cfg.Log = loglimit.New(cfg.Log)
	if cfg.Log.Enabled(ctx, slog.LevelDebug) {
		text, err := yaml.Marshal(cfg.Effective())
		cfg.Log.Debug("effective configuration", slog.String("config", string(text)), slog.Any("error", err))
	}
	b := &Broker{cfg: cfg, log: cfg.Log, stopped: make(chan struct{}), failed: make(chan struct{}), stopAdmin: func() {}, stopHealth: func() {}}
	b.background = new(background.Tracker)
	b.problems = monitor.New(b.allFacts, b.log)
	b.chooseMode()
	for _, step := range []func(context.Context) error{
		b.openDataDir, b.openClock, b.openMetrics, b.openMemory, b.openHealth, b.openAuth, b.openCertificate, b.openWAL, b.openDatabases,
		b.openEnv, b.mode.open, b.watchDisk, b.openAdmin, b.watchProblems, b.loadStreams, b.openServer,
		b.serveProxies, b.startUpkeep, b.watchReloads, b.openDev,
	} {
		if err := step(ctx); err != nil {
			stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Duration(cfg.ShutdownTimeout))
			defer cancel()
			return nil, startError(err, b.Shutdown(stopCtx))
		}
	}
	b.serving.Store(true)
	b.recommendDefaults()
	b.log.Info("broker is serving", slog.String("addr", b.Addr().String()), slog.String("node", cfg.NodeID),
		slog.String("version", cfg.Version), slog.Int("streams", len(b.streams.List())))
	return b, nil
}

// startError joins the cause of a failed start-up with the result of the shutdown that followed it.
func startError(cause, shutdown error) error {
	if shutdown != nil {
		shutdown = shutdownError{shutdown}
	}
	return errors.Join(cause, shutdown)
}

type shutdownError struct{ error }

func (e shutdownError) Unwrap() error { return e.error }

// ShutdownFailed tells `felix serve` to report a failure, even if the stop was requested.
func (shutdownError) ShutdownFailed() {}

func (b *Broker) loadStreams(ctx context.Context) error {
	err := b.mode.start(ctx)
	b.streamsLoaded.Store(err == nil)
	return err
}

func (b *Broker) openDataDir(context.Context) (err error) {
	if b.cfg.DataDir == "" {
		return nil
	}
	if b.lock, err = datadir.Acquire(b.cfg.Volume, b.cfg.DataDir); err != nil {
		return err
	}
	if err := b.checkVersion(); err != nil {
		return err
	}
	b.reserve = datadir.OpenReserve(b.cfg.FS, b.cfg.DataDir, b.cfg.diskReserve(), b.log)
	b.cfg.FS = b.diskWatch.FS(b.reserve.FS(b.cfg.FS))
	return datadir.Quarantine(b.cfg.Volume, b.cfg.DataDir, b.log)
}

func (b *Broker) openMetrics(context.Context) (err error) {
	reg := b.cfg.Registry
	if b.metrics, err = metrics.New(reg); err != nil {
		return fmt.Errorf("broker: %w", err)
	}
	b.metrics.SetBuild(b.cfg.Version, b.cfg.Revision, runtime.Version())
	err = errors.Join(
		b.metrics.CollectBackground(b.background.Counts),
		b.metrics.CollectProblems(func() map[problem.Reason]int { return b.problems.Last().Counts }),
		reg.Register(collectors.NewGoCollector()),
		reg.Register(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})),
	)
	if err != nil {
		return fmt.Errorf("broker: metrics: %w", err)
	}
	return nil
}

// openWAL opens the write-ahead log, which lets one flush serve all shards and Raft groups.
func (b *Broker) openWAL(context.Context) error {
	if b.cfg.DataDir == "" || b.cfg.Relay != nil {
		return nil
	}
	l, recovery, err := wal.Open(wal.Config{
		FS: b.cfg.FS, Dir: b.cfg.path(datadir.WALDir), FileBytes: b.cfg.Tuning.WALFileBytes, MaxBytes: b.cfg.Tuning.WALMaxBytes,
		Pressure: b.relieveWAL, Reclaim: b.reclaimWAL, Synced: b.observeWALSync, Memory: b.memory, Log: b.log, Background: b.background,
	})
	if err != nil {
		if _, corrupt := errors.AsType[*wal.CorruptionError](err); corrupt {
			err = fmt.Errorf("%w; the write-ahead log may hold the only copy of recently acknowledged records: copy the data directory first; to start without those records, move the directory %s elsewhere", err, b.cfg.path(datadir.WALDir))
		}
		return fmt.Errorf("broker: %w", err)
	}
	b.wal, b.journals = l, local.NewJournals(l, b.cfg.Volume, b.cfg.DataDir, b.log, b.background)
	b.log.Debug("write-ahead log is open", slog.Int("journals", len(recovery.Journals)), slog.Int("groups", len(recovery.Entries)))
	return nil
}

// walFill implements cluster.Config.WALFill.
func (b *Broker) walFill() float64 {
	st := b.wal.Stats()
	return float64(st.Bytes) / float64(st.MaxBytes)
}

func (b *Broker) observeWALSync(took time.Duration, _ error) {
	b.metrics.Log.WALSync.Observe(took.Seconds())
}

// relieveWAL implements wal.Config.Pressure. It asks the shards and Raft groups in keys to release their records, so
// that the write-ahead log can remove its oldest file.
func (b *Broker) relieveWAL(keys []string) {
	if !b.serving.Load() { // the write-ahead log calls again later
		return
	}
	b.journals.Relieve(keys)
	if m := b.member; m != nil && m.node != nil {
		m.node.Pressure(keys)
	}
}

// reclaimWAL implements wal.Config.Reclaim. It is like relieveWAL, but runs while the log is below its size limit.
func (b *Broker) reclaimWAL(pins map[string]uint64) {
	if !b.serving.Load() { // the write-ahead log calls again later
		return
	}
	b.journals.Relieve(slices.Collect(maps.Keys(pins)))
	if m := b.member; m != nil && m.node != nil {
		m.node.Reclaim(pins)
	}
}

// openDatabases creates the registry of PostgreSQL connection pools. It does not connect to any database.
func (b *Broker) openDatabases(context.Context) error {
	c := &b.cfg.Postgres
	b.databases = pglog.New(pglog.Config{
		PollInterval: time.Duration(b.cfg.Streams.PollInterval), StatementTimeout: time.Duration(c.StatementTimeout),
		MaxConns: c.Connections, NoListen: c.NoListen, Metrics: &b.metrics.Postgres, Log: b.log, Background: b.background,
	})
	return nil
}

func (b *Broker) openServer(ctx context.Context) error {
	var err error
	out := b.cfg.Egress.config()
	out.Memory = b.memory
	if b.engine, err = egress.New(out); err != nil {
		return err
	}
	cfg := b.cfg.serverConfig()
	cfg.Log, cfg.Background = b.log, b.background
	if !cfg.DisableTCP && b.cfg.sharesClientPort() {
		b.log.Warn("another listener of this broker uses the client port for TCP; serving QUIC only", slog.String("addr", cfg.Addr))
		cfg.DisableTCP = true
	}
	cfg.Certificate, cfg.Auth, cfg.Directory, cfg.Egress = b.certificateFor, b.tokenVerifier(b.verifier), b.streams, b.engine
	cfg.SessionSecret = server.SecretOf(b.cert, b.publicCert)
	if cfg.ReadTokenSecret, err = b.readTokenSecret(); err != nil {
		return err
	}
	cfg.Describe, cfg.Watch, cfg.Ready = b.describe, b.streams.Watch, b.readyForHTTP
	cfg.Inspector, cfg.Capabilities, cfg.KafkaBackend = b.api, b.capabilities, b.kafkaBackend()
	if b.relay == nil {
		cfg.KeyRouting = b.api
	}
	cfg.Downstream, cfg.HandOver = b.downstream, b.handOver
	b.mode.configureServer(cfg)
	if err := b.openClientAuth(cfg); err != nil {
		return err
	}
	cfg.Metrics, cfg.Memory = b.metrics, b.memory
	if b.cfg.DataDir != "" {
		if cfg.StatelessResetKey, err = datadir.ResetKey(b.cfg.Volume, b.cfg.path(datadir.ResetKeyFile)); err != nil {
			return err
		}
	}
	if b.server, err = server.Start(ctx, *cfg); err != nil {
		return err
	}
	b.startedServer.Store(b.server)
	b.nodeInfo.SetServer(b.server, b.engine, b.handOverState)
	b.tasks.Go(func() {
		select {
		case <-b.server.Failed():
			b.fail(b.server.Err())
		case <-b.stopped:
		}
	})
	if b.oidc != nil {
		if err := b.metrics.CollectOIDC(func() int { return len(b.oidc.Problems()) }); err != nil {
			return err
		}
	}
	if err := b.metrics.CollectRevocationAge(b.revocationAge); err != nil {
		return err
	}
	if err := b.metrics.CollectGrowth(b.growthMeter()); err != nil {
		return err
	}
	if err := b.metrics.CollectConsumerGroups(b.api.GroupMetrics); err != nil {
		return err
	}
	source := &adminapi.Metrics{Registry: b.streams, Proxy: b.api.Proxy, Broker: b.metricsState, Pollers: b.server.Pollers, IsRelay: b.relay != nil}
	return b.metrics.Collect(source, metrics.CollectorConfig{})
}

// describe returns the stream settings that a relay needs to serve the stream as this broker does.
func (b *Broker) describe(name stream.Name, _ []string) (server.Description, error) {
	st, err := b.streams.Entry(name)
	if err != nil {
		return server.Description{}, err
	}
	out := server.Description{Shards: uint32(len(st.Places())), Routing: st.Routing}
	if s := b.streams.Get(catalog.Name(name)); s != nil {
		spec := new(s.Entry.Spec.WithLogSettings())
		out.Details = wire.StreamDetails{
			OnFull: b.env.ShardConfig(spec, 0).Queue.OnFull.String(), QueueEntries: spec.Queue.Entries, QueueBytes: spec.Queue.Bytes,
			Compress:     spec.Compression == catalog.CompressionZstd,
			Persistent:   spec.Durability != catalog.Memory,
			InDatabase:   spec.Durability == catalog.Postgres,
			Compacted:    s.Entry.EverCompacted(),
			TopicConfig:  spec.TopicConfig,
			MaxAgeMillis: spec.Retention.MaxAge.Milliseconds(), Incarnation: s.Entry.Incarnation, GroupIncarnation: st.GroupIncarnation,
		}
		if limit := sizelimit.OfShard(spec); limit < spec.Retention.MaxBytes && (spec.Durability != catalog.Memory || spec.TailBytes == 0) {
			out.Details.ShardMaxBytes = limit
		}
		out.Details.Epoch, out.Details.Routed, out.Details.RoutedTails = st.Epoch, st.Routed, st.RoutedTails
		out.Details.Placements = st.Placements
		if len(st.History) > 0 {
			out.Details.ShardHistory = new(st.History)
		}
		out.Details.ObjectNamespace, out.Details.Object, err = b.streamObject(context.Background(), name.Tenant, name.Namespace, name.Stream)
	}
	return out, err
}
