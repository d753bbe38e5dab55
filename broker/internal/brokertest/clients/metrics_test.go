package clients

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/udp"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/transport"
)

// metricsTracker records which series have changed, across several brokers.
type metricsTracker struct {
	moved map[string]bool
	fresh map[string]bool // series that a broker exports from its start
}

// freeLabels matches the labels that have arbitrary values.
var freeLabels = regexp.MustCompile(`(stream|subscription|version|revision|go_version)="[^"]*",?`)

func general(series string) string {
	s := freeLabels.ReplaceAllString(series, "")
	return strings.Replace(strings.Replace(s, ",}", "}", 1), "{}", "", 1)
}

// start starts a broker whose scrapes are tracked.
func (w *metricsTracker) start(t *testing.T, change ...func(*broker.Config)) *node {
	t.Helper()
	n := startNode(t, change...)
	for s := range n.fresh {
		w.fresh[general(s)] = true
	}
	n.note = func(s series) {
		for name, v := range s {
			if v != n.fresh[name] {
				w.moved[general(name)] = true
			}
		}
	}
	return n
}

// documented are the metrics of docs/reference/metrics.md.
func documented(t *testing.T) (names []string) {
	t.Helper()
	b, err := os.ReadFile("../../../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile("(?m)^\\| `(felix_[a-z_]+)` \\|").FindAllStringSubmatch(string(b), -1) {
		names = append(names, m[1])
	}
	return names
}

// Every documented metric and label value changes when its event occurs, and constant metrics have the right value.
func TestEveryMetricTracksItsEvent(t *testing.T) {
	testkit.Long(t)
	w := &metricsTracker{moved: map[string]bool{}, fresh: map[string]bool{}}
	constant := map[string]func(n *node, v float64) bool{
		"felix_build_info":                      func(_ *node, v float64) bool { return v == 1 },
		"felix_memory_budget_bytes":             func(_ *node, v float64) bool { return v > 0 },
		"felix_udp_receive_buffer_bytes":        func(_ *node, v float64) bool { return (v > 0) == brokertest.KnowsBufferSizes },
		"felix_udp_receive_buffer_wanted_bytes": func(_ *node, v float64) bool { return v == udp.DefaultBuffer },
		"felix_udp_send_buffer_bytes":           func(_ *node, v float64) bool { return (v > 0) == brokertest.KnowsBufferSizes },
		"felix_udp_send_buffer_wanted_bytes":    func(_ *node, v float64) bool { return v == udp.DefaultBuffer },
		"felix_udp_gso_enabled":                 func(n *node, v float64) bool { return (v == 1) == n.broker.Network().GSO },
		"felix_udp_gro_enabled":                 func(n *node, v float64) bool { return (v == 1) == n.broker.Network().GRO },
		"felix_certificate_expiry_timestamp_seconds": func(n *node, v float64) bool {
			return v == float64(n.certificate().Leaf.NotAfter.Unix())
		},
	}
	// A standalone broker never forwards or transfers. The tests of packages route and server cover these.
	for _, name := range []string{
		"felix_forwarded_publishes_total", "felix_forward_retries_total", "felix_forward_held_publishes",
		"felix_quorum_proposals_total", "felix_quorum_commit_seconds", "felix_quorum_store_seconds", "felix_quorum_leaderships_total",
		"felix_quorum_snapshots_total", "felix_quorum_installs_total", "felix_cluster_brokers", "felix_group_replicas",
		"felix_replica_publishes_total", "felix_replica_fetched_bytes_total", "felix_replica_sent_bytes_total", "felix_replica_broken_shards_total",
		"felix_group_unapplied_entries", "felix_groups_stuck", "felix_groups_without_leader", "felix_cluster_diverged_replicas",
		"felix_cluster_removed_directories",
		// TestClientAndRelayRenewWithoutInterruption checks this one.
		"felix_credentials_ended_total",
		// TestReadersStayInTheirZone in test/sim checks this one.
		"felix_follower_reads_started_total",
		// TestSubscribersAreSpreadOverReplicas in test/sim checks this one.
		"felix_follower_subscriptions",
		// TestFailingOIDCIssuerIsCounted checks this one.
		"felix_oidc_failing_issuers",
		// TestFailingBackgroundWorkIsReportedUntilItSucceeds checks this one.
		"felix_background_failing",
		// TestLastingFaultsAreListedUntilTheyEnd checks these.
		"felix_problems", "felix_peer_certificate_expiry_timestamp_seconds",
		// TestStorageMetricsMatchTheShardStatus checks this one.
		"felix_compaction_pending_bytes",
		// TestSizeLimitEvictsValuesThatDoNotFit checks this one.
		"felix_compaction_evictions_total",
		// TestViewMetricsCountMemoryAndScans checks these.
		"felix_view_bytes", "felix_view_fills_total", "felix_view_misses_total",
		// The tests of wrong clocks move these.
		"felix_clock_unconfirmed_downtime_seconds", "felix_clock_offset_seconds", "felix_clock_problem",
		// TestFetchersShareOneEncoding in package kafka checks these.
		"felix_kafka_connections", "felix_kafka_requests_total", "felix_kafka_fetched_bytes_total", "felix_kafka_encoded_bytes_total",
		// The tests in kafka_session_test.go check these.
		cachedSessions, evictedSessions, refusedSessions, incrementalFetches, visitedPartitions,
		// TestPartitionedRelayKeepsItsRevocations checks this one.
		"felix_revocation_list_age_seconds",
		// TestRelayMetrics covers the relay metrics.
		"felix_relay_streams", "felix_relay_upstream_subscriptions", "felix_relay_history_subscriptions", "felix_relay_records_total",
		"felix_relay_bytes_total", "felix_relay_upstream_lost_total", "felix_relay_publishes_total",
		// The tests in ../cluster/shardmove_test.go check these.
		"felix_shard_move_copied_bytes_total", "felix_shard_move_remaining_bytes", "felix_shard_move_failures_total",
		"felix_shard_move_handover_seconds", "felix_shard_move_freed_copies_total",
		// TestClientsLeaveBrokerWithExpiredPeerCertificate checks it.
		"felix_connections_moved_total",
		// The tests in handover_test.go check it.
		"felix_connections_handed_over_total",
		// test/interop/postgres covers the PostgreSQL metrics.
		"felix_postgres_commit_seconds", "felix_postgres_databases", "felix_postgres_errors_total", "felix_postgres_history_reads_total",
		"felix_postgres_listeners", "felix_postgres_notifications_total", "felix_postgres_reads_total", "felix_postgres_rows_total",
		"felix_postgres_trimmed_records_total",
	} {
		constant[name] = func(_ *node, v float64) bool { return v == 0 }
	}
	for _, s := range []string{
		`felix_shard_problems{problem="database"}`, `felix_publish_requests_total{result="quorum_timeout"}`, `felix_publish_requests_total{result="leadership_lost"}`,
		`felix_publish_requests_total{result="unacknowledged"}`, `felix_publish_shed_total{reason="partial_frames"}`,
		`felix_shard_problems{problem="memory"}`, // TestStandaloneBrokerStartsWithMoreStateThanMemory checks it
		"felix_handshakes_deferred_total",        // TestWaitForAHandshakeTurnIsLimited in package server checks it
		`felix_subscriptions{state="polling"}`,   // TestReadingIsTheSameLoadOnEveryProtocol checks it
		`felix_subscriptions_ended_total{reason="moved"}`, `felix_subscriptions_ended_total{reason="deposed"}`,
		// TestHistoryGaugesGrowWithTheirStructures and TestRemovedBrokerRejoinsAsNewInstance check these.
		`felix_history_bytes{structure="kafka_members"}`, `felix_history_bytes{structure="key_indexes"}`,
		`felix_history_bytes{structure="deleted_incarnations"}`, `felix_history_bytes{structure="removed_brokers"}`,
	} {
		w.moved[s] = true
	}
	for name, scenario := range map[string]func(*testing.T, *metricsTracker){
		"tokens": tokenResults, "limits": limits, "publishes": publishes, "disks": diskErrors, "no room": ingressLimits, "tenant limits": tenantLimits,
		"end of the broker": shutdownMetrics, "readers": subscriptionStates, "ends of readers": subscriptionEnds, "bad logs": unreadableLogs, "kubernetes": kubernetes,
		"consumer groups": consumerGroups, "full memory": fullMemory,
	} {
		t.Run(name, func(t *testing.T) { scenario(t, w) })
	}
	if t.Failed() {
		return
	}

	n := startNode(t)
	names := documented(t)
	if len(names) < 30 {
		t.Fatalf("%d metrics are documented: the table has another form", len(names))
	}
	for _, name := range names {
		if right := constant[name]; right != nil {
			for s, v := range n.fresh {
				if nameOf(s) == name && !right(n, v) {
					t.Errorf("%s is %v", s, v)
				}
			}
			continue
		}
		if !w.movedAny(name) {
			t.Errorf("%s is documented, and nothing in this test has moved it", name)
		}
	}
	for s := range w.fresh {
		if constant[nameOf(s)] == nil && !w.moved[s] {
			t.Errorf("%s is exported from the start, and nothing in this test has moved it", s)
		}
		if !slices.Contains(names, nameOf(s)) {
			t.Errorf("%s is exported and not documented", s)
		}
	}
}

func (w *metricsTracker) movedAny(name string) bool {
	for s := range w.moved {
		if nameOf(s) == name {
			return true
		}
	}
	return false
}

func (n *node) certificate() *tls.Certificate {
	n.t.Helper()
	c, err := tls.LoadX509KeyPair(n.broker.CAFile(), strings.TrimSuffix(n.broker.CAFile(), ".crt")+".key")
	if err != nil {
		n.t.Fatal(err)
	}
	return &c
}

// sign returns a token with an arbitrary algorithm header and claims.
func sign(t *testing.T, key auth.SigningKey, alg string, claims map[string]any) string {
	t.Helper()
	part := func(v any) string {
		b, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		return base64.RawURLEncoding.EncodeToString(b)
	}
	text := part(map[string]string{"alg": alg, "typ": "JWT", "kid": key.ID}) + "." + part(claims)
	return text + "." + base64.RawURLEncoding.EncodeToString(ed25519.Sign(key.Private, []byte(text)))
}

func tokenResults(t *testing.T, w *metricsTracker) {
	n := w.start(t)
	stranger, err := auth.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	stranger.ID = n.key.ID
	now := time.Now()
	claims := map[string]any{
		"iss": auth.Issuer, "aud": auth.AudienceBroker, "sub": "alice", "tid": simcluster.Tenant, "perms": []string{},
		"iat": now.Unix(), "exp": now.Add(time.Hour).Unix(),
	}
	with := func(claim string, value any) map[string]any {
		c := maps.Clone(claims)
		c[claim] = value
		return c
	}
	for reason, try := range map[string]struct{ tenant, token string }{
		"missing":        {simcluster.Tenant, ""},
		"malformed":      {simcluster.Tenant, "x"},
		"algorithm":      {simcluster.Tenant, sign(t, n.key, "HS256", claims)},
		"unknown_tenant": {"nobody", n.token},
		"signature":      {simcluster.Tenant, sign(t, stranger, "EdDSA", claims)},
		"expired":        {simcluster.Tenant, sign(t, n.key, "EdDSA", with("exp", now.Add(-time.Hour).Unix()))},
		"not_yet_valid":  {simcluster.Tenant, sign(t, n.key, "EdDSA", with("nbf", now.Add(time.Hour).Unix()))},
		"issuer":         {simcluster.Tenant, sign(t, n.key, "EdDSA", with("iss", "somebody"))},
		"audience":       {simcluster.Tenant, sign(t, n.key, "EdDSA", with("aud", "somebody"))},
		"subject":        {simcluster.Tenant, sign(t, n.key, "EdDSA", with("sub", ""))},
		"tenant":         {simcluster.Tenant, sign(t, n.key, "EdDSA", with("tid", "other"))},
	} {
		if _, m := n.peer().auth(try.tenant, try.token); m.MessageType() != "error" {
			t.Errorf("%s: got %+v", reason, m)
		}
		n.want(series{`felix_auth_total{result="` + reason + `"}`: 1})
	}
	n.want(series{`felix_auth_total{result="ok"}`: 0, `felix_sessions_rejected_total{reason="unauthenticated"}`: 11})
	n.peer().session(n.token)
	n.dial()
	n.want(series{`felix_auth_total{result="ok"}`: 2, "felix_connections_accepted_total": 13})
	if now := n.scrape(); now["felix_connections"] < 2 {
		t.Errorf("%v connections", now["felix_connections"])
	}
	// The reason is logged, but rate-limited.
	if l := n.log.with("INFO token rejected", "remote=127.0.0.1:", "reason="); len(l) == 0 || len(l) > 11 {
		t.Errorf("the log says %q", l)
	}

	viewer := n.http()
	viewer.Token = n.tokenWith()
	if _, err := viewer.Revoke(n.ctx(), admin.RevokeRequest{Tenant: simcluster.Tenant, Subject: "viewer"}); err == nil {
		t.Error("a token without permissions revoked a subject")
	}
	_, err = n.http().Revoke(n.ctx(), admin.RevokeRequest{Tenant: simcluster.Tenant, Subject: "viewer"})
	testkit.Must(t, err)
	n.peer().auth(simcluster.Tenant, viewer.Token)
	n.want(series{"felix_management_rejected_total": 1, `felix_auth_total{result="revoked"}`: 1})
	n.want(series{`felix_sessions_rejected_total{reason="unauthenticated"}`: 12})
	if got := n.scrape()[`felix_history_bytes{structure="revocations"}`]; got == 0 {
		t.Error("the revocation uses no memory")
	}

	// A client of another protocol.
	n.peer().open([]byte("GET / HTTP/1.1\r\n\r\n"))
	rejected := func(reason string, want float64) {
		t.Helper()
		s := `felix_sessions_rejected_total{reason="` + reason + `"}`
		testkit.Eventually(t, s, func() bool { return n.since(s) == want })
	}
	rejected("protocol", 1)
	n.peer().open(wire.AppendMessage(nil, &wire.Topology{}))
	rejected("unauthenticated", 13)
	if _, err := n.tryPeer("h3"); err == nil {
		t.Error("another protocol was accepted")
	}
	rejected("handshake", 1)
}

func limits(t *testing.T, w *metricsTracker) {
	for reason, limit := range map[string]func(*broker.Config){
		"connection_limit": func(c *broker.Config) { c.Limits.Connections = 1 },
		"address_limit":    func(c *broker.Config) { c.Limits.ConnectionsPerAddress = 1 },
		"auth_timeout":     func(c *broker.Config) { c.Limits.AuthTimeout = admin.Duration(50 * time.Millisecond) },
	} {
		n := w.start(t, limit)
		n.peer()
		second, err := n.tryPeer("felix/1")
		if err == nil && reason != "auth_timeout" {
			<-second.conn.Context().Done()
			err = context.Cause(second.conn.Context())
		}
		if reason == "auth_timeout" && err != nil || reason != "auth_timeout" && !transport.IsConnectionLimit(err) {
			t.Errorf("%s: second connection: %v", reason, err)
		}
		s := `felix_sessions_rejected_total{reason="` + reason + `"}`
		testkit.Eventually(t, s, func() bool { return n.scrape()[s] > 0 })
	}
}

func publishes(t *testing.T, w *metricsTracker) {
	n := w.start(t)
	n.create("memory", func(s *admin.StreamSpec) { s.Durability = "Memory" })
	n.publish(n.dial(), "demo", 3)
	n.want(series{
		`felix_publish_requests_total{result="ok"}`: 3, "felix_publish_records_total": 3, "felix_publish_bytes_total": 3 * 4 << 10,
		"felix_log_appends_total": 3, "felix_streams": 1,
		`felix_stream_records_total{stream="dev/default/demo"}`: 3, `felix_stream_records_total{stream="dev/default/memory"}`: 0,
	})
	answered := func(want float64) {
		t.Helper()
		testkit.Eventually(t, "answers are counted behind them", func() bool { return n.since("felix_publish_ack_seconds") == want })
	}
	answered(3)
	if got := n.since("felix_log_sync_seconds"); got < 1 || got > 10 {
		t.Errorf("%v syncs for 3 publishes", got)
	}
	n.publish(n.dial(), "memory", 2)
	n.want(series{
		"felix_publish_records_total": 5, "felix_log_appends_total": 3, `felix_stream_records_total{stream="dev/default/memory"}`: 2,
	})

	k := n.peer().session(n.token)
	reader, err := auth.Mint(n.key, auth.Claims{
		Subject: "reader", Tenant: simcluster.Tenant, IssuedAt: time.Now(), Expires: time.Now().Add(time.Hour),
		Permissions: []string{"stream.subscribe:stream:dev/*"},
	})
	if err != nil {
		t.Fatal(err)
	}
	k.send("demo", -1)
	for _, try := range []struct{ want, got string }{
		{"invalid_request", k.outcome()},
		{"not_found", k.try("nowhere")},
		{"forbidden", n.peer().session(reader).try("demo")},
		{"refused", k.try("demo", func(p *wire.Publish) { p.Idempotent, p.ProducerID, p.Sequence = true, 5, 7 })},
	} {
		if try.got != try.want {
			t.Errorf("answered %s, want %s", try.got, try.want)
		}
		n.want(series{`felix_publish_requests_total{result="` + try.want + `"}`: 1})
	}
	n.want(series{`felix_publish_requests_total{result="ok"}`: 5, "felix_publish_records_total": 5})
	answered(9)
	brokertest.PublishIDs(t, n.dial(), "demo", 0, 2)
	brokertest.PublishIDs(t, n.dial(), "demo", 0, 3)
	n.want(series{"felix_publish_records_total": 8, "felix_publish_duplicates_total": 2})
}

// diskErrors triggers every disk error that a publisher can see.
func diskErrors(t *testing.T, w *metricsTracker) {
	n := w.start(t)
	k := n.peer().session(n.token)
	problem := func(kind string) string { return `felix_shard_problems{problem="` + kind + `"}` }

	n.disk.Inject(faultfs.Fault{Op: faultfs.OpReadDir, Name: brokertest.InStream("broken"), Times: -1})
	if _, _, err := n.http().CreateStream(n.ctx(), admin.StreamSpec{Name: brokertest.Named("broken"), Shards: 2}, ""); err == nil {
		t.Error("a stream was created on a broken disk")
	}
	if got := k.try("broken"); got != "shard_unavailable" {
		t.Errorf("stream that cannot be opened: %s", got)
	}
	n.want(series{problem("unavailable"): 2, `felix_publish_requests_total{result="shard_unavailable"}`: 1})

	for kind, c := range map[string]struct {
		fault  faultfs.Fault
		answer string
	}{
		"disk_full": {faultfs.Fault{Op: faultfs.OpWrite, Err: syscall.ENOSPC}, "overloaded"},
		"read_only": {faultfs.Fault{Op: faultfs.OpWrite, Err: syscall.EROFS}, "overloaded"},
		"write":     {faultfs.Fault{Op: faultfs.OpRename, Err: syscall.EIO}, "storage"}, // when creating the next segment
	} {
		n.create(kind)
		if got := k.try(kind); got != "ok" {
			t.Fatalf("%s: before the fault: %s", kind, got)
		}
		c.fault.Name, c.fault.Times = brokertest.InStream(kind), -1
		n.disk.Inject(c.fault)
		failed, logErrors := 0.0, `felix_log_errors_total{kind="`+kind+`"}`
		for failed < 3 {
			k.send(kind, 30<<10)
			if got := k.outcome(); got == c.answer {
				failed++
			} else if got != "ok" || failed > 0 {
				t.Fatalf("%s: answered %s", kind, got)
			}
		}
		n.want(series{problem(kind): 1, logErrors: 3})
		n.disk.Heal()
		if got := k.try(kind); got != "ok" {
			t.Errorf("%s: after the fault: %s", kind, got)
		}
		n.want(series{problem(kind): 0, logErrors: 3})
	}

	n.create("poisoned")
	n.disk.Inject(faultfs.Fault{Op: faultfs.OpDatasync, Name: brokertest.InStream("poisoned")})
	for range 3 {
		k.send("poisoned", 40<<10) // too large for the write-ahead log
		if got := k.outcome(); got != "storage" {
			t.Errorf("failed flush: %s", got)
		}
	}
	n.want(series{problem("poisoned"): 1, `felix_log_errors_total{kind="poisoned"}`: 1})

	// After the write-ahead log fails, each shard syncs its own log.
	n.create("one")
	n.create("other")
	n.disk.Inject(faultfs.Fault{Op: faultfs.OpDatasync, Name: func(name string) bool { return strings.Contains(name, "/wal/") }})
	for range 3 {
		for _, s := range []string{"one", "other"} {
			if got := k.try(s); got != "ok" {
				t.Errorf("%s: %s", s, got)
			}
		}
	}
	n.want(series{"felix_wal_poisoned": 1})
}

// ingressLimits exhausts every limit that applies to a publish.
func ingressLimits(t *testing.T, w *metricsTracker) {
	n := w.start(t, func(c *broker.Config) {
		l := &c.Limits
		// A 40 KiB publish is charged 64.5 KiB, so one fits in a shard, three in a connection and four in the broker.
		l.ShardIngressBytes, l.ConnectionIngressBytes, l.IngressBytes = 100<<10, 210<<10, 280<<10
		l.PublishIngressWait = admin.Duration(50 * time.Millisecond)
		c.Streams.PublishWait = admin.Duration(50 * time.Millisecond)
	})
	for _, s := range []string{"held1", "held2", "held3", "held4"} {
		n.create(s)
	}
	_, release := n.disk.Hold(faultfs.OpDatasync, func(name string) bool { return strings.Contains(name, "/held") })
	defer release()
	a, b := n.peer().session(n.token), n.peer().session(n.token)
	shed := func(k *session, stream, reason string) {
		t.Helper()
		k.send(stream, 40<<10)
		if got := k.outcome(); got != "overloaded" {
			t.Errorf("%s: answered %s", reason, got)
		}
		n.want(series{`felix_publish_shed_total{reason="` + reason + `"}`: 1})
	}
	a.send("held1", 40<<10)
	shed(a, "held1", "shard_queue")
	a.send("held2", 40<<10)
	a.send("held3", 40<<10)
	shed(a, "held4", "connection_bytes")
	b.send("held1", 40<<10)
	shed(b, "held2", "process_bytes")
	if got := n.scrape()["felix_ingress_bytes"]; got < 4*40<<10 {
		t.Errorf("%v bytes of publishes are held", got)
	}
	release()
	for range 3 {
		if got := a.outcome(); got != "ok" {
			t.Errorf("after the wait: %s", got)
		}
	}
	if got := b.outcome(); got != "ok" {
		t.Errorf("after the wait: %s", got)
	}
	testkit.Eventually(t, "nothing is held", func() bool { return n.scrape()["felix_ingress_bytes"] == 0 })

	n.create("blocked", queue(1, "Block"))
	n.subscribe(n.dial(), "blocked", client.Latest())
	reader := `felix_publish_shed_total{reason="readers"}`
	testkit.Eventually(t, "the reader has no room", func() bool {
		b.send("blocked", 30<<10)
		return b.outcome() == "overloaded"
	})
	n.want(series{reader: 1, `felix_publish_requests_total{result="overloaded"}`: 4})

	n.create("full", func(s *admin.StreamSpec) { s.Retention = admin.Retention{MaxBytes: 1, OnFull: "RejectNew"} })
	shed(b, "full", "stream_full")
}

// shutdownMetrics checks a broker's metrics during and after shutdown.
func shutdownMetrics(t *testing.T, w *metricsTracker) {
	n := w.start(t)
	p := n.peer()
	k := p.session(n.token)
	n.subscribe(n.dial(), "demo", client.Latest())
	entered, release := n.disk.Hold(faultfs.OpDatasync, brokertest.InStream("demo"))
	defer release()
	k.send("demo", 100)
	<-entered
	down := make(chan struct{})
	go func() {
		defer close(down)
		n.stop()
	}()
	testkit.Eventually(t, "the broker is not ready any more", func() bool { return n.scrape()["felix_ready"] == 0 })
	// Readiness ends before the drain begins. A publish in between would be admitted, and wait for the held flush.
	testkit.Eventually(t, "sessions are refused", func() bool {
		s, m := p.auth(simcluster.Tenant, n.token)
		_ = s.s.Close()
		return m.MessageType() == "error"
	})
	k.send("demo", 100)
	if got := k.outcome(); got != "draining" {
		t.Errorf("publish during the shutdown: got %s, want draining", got)
	}
	if now := n.scrape(); now[`felix_sessions_rejected_total{reason="draining"}`] == 0 || now[`felix_publish_requests_total{result="draining"}`] == 0 {
		t.Errorf("draining is not counted")
	}
	release()
	<-down
	n.want(series{
		`felix_publish_requests_total{result="ok"}`: 1, `felix_subscriptions_ended_total{reason="shutdown"}`: 1,
		`felix_subscriptions{state="waiting"}`: 0, "felix_connections": 0,
	})
}

// subscriptionStates observes each state of a subscription.
func subscriptionStates(t *testing.T, w *metricsTracker) {
	n := w.start(t)
	c := n.dial()
	state := func(s string) string { return `felix_subscriptions{state="` + s + `"}` }
	n.create("history", queue(0, "CatchUp"))
	n.publish(c, "history", 100)
	s := n.subscribe(c, "history", client.Earliest())
	testkit.Eventually(t, "it reads from the log", func() bool { return n.scrape()[state("behind")] == 1 })
	if st := n.stateOf("history"); st != "behind" && st != "blocked" {
		t.Errorf("who reads the log and does not go on is %s", st)
	}
	testkit.Eventually(t, "its write goes nowhere", func() bool { return n.scrape()[state("blocked")] == 1 })
	if st := n.stateOf("history"); st != "blocked" {
		t.Errorf("who does not read is %s", st)
	}
	l := n.subscriptions("history")[0]
	lag := n.scrape()[`felix_subscription_lag_records{stream="dev/default/history",subscription="`+strconv.FormatUint(l.ID, 10)+`"}`]
	if lag == 0 || lag > 100 || lag != n.scrape()[`felix_stream_lag_records_max{stream="dev/default/history"}`] ||
		lag != n.scrape()[`felix_stream_lag_records{stream="dev/default/history"}`] || l.LagRecords != uint64(lag) {
		t.Errorf("lag of a reader that took nearly nothing of 100: %v, listed as %d", lag, l.LagRecords)
	}
	for range 100 {
		if _, err := s.Next(n.ctx()); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Eventually(t, "it has everything", func() bool { return n.scrape()[state("waiting")] == 1 })
	for range 5 { // it stops reading while it is live
		n.publish(c, "history", 1)
	}
	testkit.Eventually(t, "it is live", func() bool { n.publish(c, "history", 1); return n.scrape()[state("live")] == 1 })
	if got := n.scrape()["felix_egress_log_reads_total"]; got == 0 || got > 100 {
		t.Errorf("%v pages were read", got)
	}
	if got := n.scrape()["felix_egress_records_total"]; got < 100 || got > 200 {
		t.Errorf("%v records were sent", got)
	}
	n.want(series{"felix_subscriptions_started_total": 1, `felix_stream_subscriptions{stream="dev/default/history"}`: 1})
}

// ended waits until want subscriptions have ended for the given reason.
func (n *node) ended(reason string, want float64) {
	n.t.Helper()
	s := `felix_subscriptions_ended_total{reason="` + reason + `"}`
	testkit.Eventually(n.t, s, func() bool { return n.since(s) == want })
}

// subscriptionEnds triggers each reason for ending a subscription.
func subscriptionEnds(t *testing.T, w *metricsTracker) {
	n := w.start(t)
	c := n.dial()
	ended := func(reason string) { t.Helper(); n.ended(reason, 1) }
	if err := n.subscribe(c, "demo", client.Latest()).Close(); err != nil {
		t.Fatal(err)
	}
	ended("client")

	p := n.peer()
	k := p.session(n.token)
	k.write(wire.AppendMessage(nil, &wire.Subscribe{TenantID: simcluster.Tenant, Namespace: "default", Stream: "demo"}))
	if _, m := k.next(); m.MessageType() != "subscribed" {
		t.Fatalf("got %+v", m)
	}
	_ = p.conn.CloseWithError(0, "") // never fails
	ended("connection")

	s := n.subscribe(c, "demo", client.Latest())
	if err := n.http().EndSubscription(n.ctx(), n.subscriptions("demo")[0].ID); err != nil {
		t.Fatal(err)
	}
	ended("admin")
	t.Logf("ended by an operator: %v", n.readToEnd(s))

	n.create("gone")
	gone := filepath.Dir(n.logDir("gone"))
	_, err := n.disk.Stat(gone)
	testkit.Must(t, err)
	s = n.subscribe(c, "gone", client.Latest())
	if err := n.http().DeleteStream(n.ctx(), brokertest.Named("gone")); err != nil {
		t.Fatal(err)
	}
	ended("stream_deleted")
	t.Logf("deleted: %v", n.readToEnd(s))
	testkit.Eventually(t, "its log is removed", func() bool {
		left, err := n.disk.ReadDir(gone)
		return err == nil && len(left) == 0
	})

	// Stalled permanently.
	impatient := w.start(t, func(c *broker.Config) { c.Egress.SlowConsumerTimeout = admin.Duration(200 * time.Millisecond) })
	impatient.subscribe(impatient.dial(), "demo", client.Latest())
	impatient.publish(impatient.dial(), "demo", 20)
	impatient.ended("slow_consumer", 1)

	// Stalled until its queue has overflowed.
	n.create("lagged", queue(4, "DropNew"))
	s = n.subscribe(c, "lagged", client.Latest())
	n.publish(c, "lagged", 40)
	t.Logf("lagged: %v", n.readToEnd(s))
	ended("lagged")
	if got := n.scrape()[`felix_subscription_dropped_records_total{stream="dev/default/lagged"}`]; got == 0 || got >= 40 {
		t.Errorf("%v records of 40 were dropped", got)
	}

	// Stalled on records that retention then removes.
	n.create("trimmed", queue(0, "CatchUp"), func(s *admin.StreamSpec) { s.Retention.MaxBytes = 512 << 10 })
	n.publish(c, "trimmed", 100)
	s = n.subscribe(c, "trimmed", client.Earliest())
	page := n.since("felix_egress_log_reads_total")
	testkit.Eventually(t, "it reads", func() bool { return n.since("felix_egress_log_reads_total") >= max(page, 1) })
	const first = `felix_log_segments_trimmed_total`
	trimmed := func() bool {
		st, err := n.http().Stream(n.ctx(), brokertest.Named("trimmed"))
		if err != nil {
			t.Fatal(err)
		}
		return st.Shards[0].OldestOffset > 100
	}
	testkit.Eventually(t, "retention takes what it has not read", func() bool { n.publish(c, "trimmed", 20); return trimmed() })
	t.Logf("too old: %v", n.readToEnd(s))
	ended("too_old")
	if got := n.since(first); got < 5 {
		t.Errorf("%v segments were trimmed", got)
	}
}

// unreadableLogs makes subscriptions fail on unreadable and corrupt logs.
func unreadableLogs(t *testing.T, w *metricsTracker) {
	n := w.start(t)
	c := n.dial()
	for _, s := range []string{"rotten", "unreadable"} {
		n.create(s)
		n.publish(c, s, 60) // four segments, of which the ring has the last
	}
	n.damage("rotten")
	t.Logf("damaged: %v", n.readToEnd(n.subscribe(c, "rotten", client.Earliest())))
	n.ended("storage", 1)
	n.want(series{`felix_log_errors_total{kind="corruption"}`: 1, `felix_shard_problems{problem="damaged"}`: 1})
	n.disk.Inject(faultfs.Fault{Op: faultfs.OpRead, Name: brokertest.InStream("unreadable"), Times: -1}) // including its index
	t.Logf("unreadable: %v", n.readToEnd(n.subscribe(c, "unreadable", client.Earliest())))
	n.ended("storage", 2)
	n.want(series{`felix_log_errors_total{kind="read"}`: 1, `felix_shard_problems{problem="damaged"}`: 1})
}

// logDir returns the directory of a stream's log.
func (n *node) logDir(stream string) string {
	n.t.Helper()
	st, err := n.http().Stream(n.ctx(), brokertest.Named(stream))
	if err != nil {
		n.t.Fatal(err)
	}
	return filepath.Join(n.dir, "streams", simcluster.Tenant, "default", stream, st.Incarnation, "0")
}

// damage flips bits in the middle of a stream's first segment.
func (n *node) damage(stream string) {
	n.t.Helper()
	f, err := n.disk.OpenFile(filepath.Join(n.logDir(stream), "00000000000000000000.log"), os.O_RDWR, 0)
	if err != nil {
		n.t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if _, err := f.WriteAt([]byte("rotten"), 30<<10); err != nil {
		n.t.Fatal(err)
	}
}
