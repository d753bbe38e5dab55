package broker

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func startConcurrently(brokers ...*memberBroker) {
	var starting sync.WaitGroup
	for _, b := range brokers {
		starting.Go(func() { b.start() })
	}
	starting.Wait()
}

// The newer broker has Raft snapshots beyond the end of the restored majority's logs.
func TestBrokerRebuildsAfterMajorityRollback(t *testing.T) {
	t.Parallel()
	c, ctx := newTestCluster(t), t.Context()
	a, b, newer := c.add("a").start(), c.add("b").start(), c.add("z").start()
	c.settled(3)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	create := func(name, durability string, shards uint32) {
		testkit.Eventually(t, "stream "+name, func() bool {
			_, _, err := newer.broker.Admin().CreateStream(ctx, admin.StreamSpec{Name: named(name), Durability: durability, Shards: shards}, name)
			return err == nil
		})
	}
	publish := func(payload string) {
		p, err := a.client().NewPublisher(streamOf("orders"), client.PublisherConfig{Idempotent: true})
		must(err)
		_, err = p.Publish(ctx, client.Message{Payload: []byte(payload)})
		must(errors.Join(err, p.Close(ctx)))
	}
	replicated := func(want uint64) {
		testkit.Eventually(t, "equal replicas", func() bool {
			var records uint64
			for _, g := range a.broker.member.cluster.State().Groups() {
				v, err := a.broker.member.consistency.VerifyGroup(ctx, g.ID, "")
				if err != nil || len(v.Differences)+len(v.Skipped) > 0 {
					return false
				}
				records += v.Records
			}
			return records == want
		})
	}
	stopAll := func() {
		for _, m := range c.brokers {
			m.stop()
		}
	}
	logsOf := func(root, stream string) []string {
		logs, err := filepath.Glob(filepath.Join(newer.cfg.DataDir, root, "streams/*/*", stream, "*/*/*.log"))
		must(err)
		return logs
	}
	create("orders", "Quorum", 1)
	create("local", "Durable", 3)
	publish("before")
	replicated(1)
	stopAll()
	for _, m := range []*memberBroker{a, b} {
		must(os.CopyFS(m.cfg.DataDir+".backup", os.DirFS(m.cfg.DataDir)))
	}

	startConcurrently(a, b, newer)
	for _, name := range []string{"lost", "l2", "l3", "l4", "l5", "l6", "l7", "l8"} {
		create(name, "Quorum", 2)
	}
	publish("lost")
	replicated(2)
	groups := newer.broker.member.cluster.State().Groups()
	for _, g := range groups {
		must(newer.broker.member.node.Group(g.ID).Snapshot(ctx))
	}
	stopAll()
	durable := logsOf("", "local")
	for _, m := range []*memberBroker{a, b} {
		must(errors.Join(os.RemoveAll(m.cfg.DataDir), os.Rename(m.cfg.DataDir+".backup", m.cfg.DataDir)))
	}

	a.cfg.Registry = prometheus.NewRegistry()
	startConcurrently(a, b)
	publish("after")
	for _, g := range groups { // a group that has not committed since the restore would adopt the newer history
		testkit.Eventually(t, "a leader in the restored majority", func() bool {
			return a.broker.member.node.Group(g.ID).Ready(ctx) == nil || b.broker.member.node.Group(g.ID).Ready(ctx) == nil
		})
	}
	newer.start()
	if _, err := newer.broker.Admin().Stream(ctx, named("lost")); err == nil {
		t.Error("the broker serves the abandoned catalog")
	}
	replicated(2)
	sub, err := newer.client().Subscribe(ctx, streamOf("orders"), client.SubscribeConfig{Start: client.Earliest()})
	must(err)
	defer sub.Close()
	for _, want := range []string{"before", "after"} {
		if e, err := sub.Next(ctx); err != nil || string(e.Payload) != want {
			t.Fatalf("got %q, %v, want %q", e.Payload, err, want)
		}
	}
	reported := func(want int) {
		testkit.Eventually(t, "the metric", func() bool {
			a.broker.member.cluster.Status(ctx)
			return a.metric("felix_cluster_diverged_replicas") == float64(want) && len(newer.broker.member.node.Quarantined()) == want
		})
	}
	reported(len(groups))
	if len(logsOf("diverged/*", "orders")) != 1 || len(logsOf("diverged/*", "lost")) != 2 || len(logsOf("", "lost")) > 0 {
		t.Errorf("quarantined logs: %v", logsOf("diverged/*", "*"))
	}
	must(a.broker.member.consistency.DeleteQuarantined(ctx, "z"))
	reported(0)
	if got := logsOf("", "local"); len(got) == 0 || !slices.Equal(got, durable) || len(logsOf("diverged/*", "*")) > 0 {
		t.Errorf("Durable logs %v, want %v; quarantined: %v", got, durable, logsOf("diverged/*", "*"))
	}
}
