package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/ops/adminapi"
	"felix.dev/felix/broker/internal/ops/console"
	"felix.dev/felix/broker/internal/ops/nodeinfo"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/internal/transport/network"
)

// openHealth starts the health server early in start-up, so that liveness probes pass while logs are recovered.
func (b *Broker) openHealth(ctx context.Context) (err error) {
	if b.cfg.Health.Listen == "" {
		return nil
	}
	cfg := admin.Config{HealthOnly: true, Gatherer: b.cfg.Registry, Readiness: b.readiness, Log: b.log}
	b.health, b.stopHealth, err = b.serveHTTP(ctx, "health", b.cfg.Health.Listen, &cfg)
	return err
}

// openAdmin starts the admin server. It runs before the broker joins its cluster, so that /readyz can explain a slow
// join.
func (b *Broker) openAdmin(ctx context.Context) (err error) {
	defer b.checksInitialized.Store(true)
	if b.cfg.Admin.Disabled {
		return nil
	}
	verifier, err := auth.NewVerifier(auth.Config{
		Keys: b.keys, Audiences: []string{auth.AudienceBroker, auth.AudienceControlPlane}, WatchRevocation: b.watchRevocation,
	})
	if err != nil {
		return err
	}
	api := b.api
	api.Loading = func() bool { return !b.streamsLoaded.Load() }
	cfg := admin.Config{
		Streams: api, Subscriptions: api, Cluster: b.mode.clusterAPI(), Upgrades: b.upgrades,
		Authorizer: b.adminAuthorizer(verifier),
		Gatherer:   b.cfg.Registry, Readiness: b.readiness, OnRejected: b.metrics.Sessions.ManagementRejected.Inc, Log: b.log,
	}
	cfg.Problems = b.listProblems
	cfg.Console, cfg.Records = http.HandlerFunc(console.Serve), b.serveAdminRecords
	if b.cfg.Relay == nil {
		cfg.ConsumerGroups, cfg.Revocations, cfg.SignOuts = api, b.revocations, b.revocations
		cfg.GroupManager = adminapi.Groups{Streams: api, Send: b.groupRequest}
		cfg.Backups = adminapi.BudgetedBackups{Backups: adminapi.Backups{Streams: api}, StateMemory: b.env.StateMemory}
	}
	if b.member != nil {
		cfg.Placement = adminapi.Cluster{Cluster: b.member.cluster}
		cfg.Consistency = b.member.consistency
		cfg.ClusterSubscriptions = adminapi.ClusterSubscriptions{Streams: api}
	}
	if err := b.configureAdminTLS(&cfg); err != nil {
		return err
	}
	b.admin, b.stopAdmin, err = b.serveHTTP(ctx, "admin", b.cfg.Admin.Listen, &cfg)
	return err
}

// serveHTTP starts an admin server on addr. It runs until stop is called, and a server error is fatal to the broker.
func (b *Broker) serveHTTP(ctx context.Context, name, addr string, cfg *admin.Config) (ln net.Listener, stop context.CancelFunc, err error) {
	none := func() {}
	srv, err := admin.New(*cfg)
	if err != nil {
		return nil, none, err
	}
	if ln, err = network.Listen(ctx, b.cfg.Network, &net.ListenConfig{}, addr); err != nil {
		return nil, none, fmt.Errorf("broker: %s: %w", name, err)
	}
	serve, stop := context.WithCancel(context.WithoutCancel(ctx))
	b.tasks.Go(func() {
		if err := srv.Serve(serve, ln); err != nil {
			b.fail(fmt.Errorf("broker: %s: %w", name, err))
		}
	})
	return ln, stop, nil
}

func (b *Broker) readiness(context.Context) []admin.Check {
	serving := admin.Check{Name: "serving", Ready: b.ready()}
	if !b.checksInitialized.Load() {
		serving.Message = "starting: recovering data from disk"
		return []admin.Check{serving}
	}
	if !serving.Ready {
		serving.Message = "starting or shutting down"
	}
	checks := slices.Concat([]admin.Check{serving}, b.problemChecks(), b.mode.checks())
	if summary := b.problems.Last().Summary(b.cfg.platform()); summary != "" {
		checks = append(checks, admin.Check{Name: "problems", Ready: true, Message: summary})
	}
	return checks
}

func (b *Broker) metricsState() metrics.State {
	server, egress, clock := b.server.Stats(), b.engine.Stats(), b.clock.Reading()
	views := b.memory.Views()
	st := metrics.State{
		Ready: b.ready(), Connections: server.Connections, StreamsOpen: server.Streams, IngressBytes: server.IngressBytes,
		Egress: metrics.EgressTotals{
			Bytes: egress.Bytes, Records: egress.Records, Writes: egress.Writes, Wakeups: egress.Wakeups,
		},
		Views:             metrics.ViewState{Bytes: views.Bytes.Load(), Fills: views.Fills.Load(), Misses: views.Misses.Load()},
		CertificateExpiry: b.certificateExpiry(),
		ClockOffset:       clock.Host.Sub(clock.Time), ClockProblem: string(clock.Problem), ClockDowntime: clock.Gap,
	}
	if m := b.member; m != nil {
		st.PeerCertificateExpiry = m.certificateExpiry()
	}
	if b.wal != nil {
		w := b.wal.Stats()
		st.WAL = metrics.WALState{Bytes: w.Bytes, Commits: w.Commits, Appends: w.Appends, Poisoned: errors.Is(w.Err, wal.ErrPoisoned)}
	}
	return st
}

// sampleNodeInfo returns the broker's current readiness, certificates, disk usage and shard health.
func (b *Broker) sampleNodeInfo() admin.BrokerFacts {
	out := admin.BrokerFacts{Ready: b.ready(), Certificates: b.certificates(), Failing: b.failingTasks()}
	if m := b.member; m != nil {
		out.Ready = out.Ready && m.clusterCheck().Ready
		// Select the streams after reading Ready, so that a broker that reports ready has counted all of its shards.
		impaired := b.impaired.Streams()
		out.Disk = nodeinfo.Disk(b.cfg.Volume, b.cfg.DataDir, b.reserve, m.cluster, impaired, b.wal)
		out.Shards = adminapi.ShardHealth(impaired)
	} else if b.relay == nil && b.cfg.DataDir != "" {
		out.Disk.Total, out.Disk.Free, _ = datadir.UsageOf(b.cfg.Volume)(b.cfg.DataDir) // zero means unknown
	}
	if out.Disk.Total > 0 && b.cfg.Volume == vfs.OS {
		b.withheldBytes.Store(datadir.Withheld(b.cfg.DataDir))
	}
	return out
}
