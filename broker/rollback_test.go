package broker_test

import (
	"errors"
	"slices"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// The newer broker has Raft snapshots beyond the end of the restored majority's logs.
func TestBrokerRebuildsAfterMajorityRollback(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, ctx := newCluster(t), t.Context()
		a, b, newer := addMember(c, "a").Start(), addMember(c, "b").Start(), addMember(c, "z").Start()
		c.AwaitInSync()
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		create := func(name, durability string, shards uint32) {
			testkit.Eventually(t, "stream "+name, func() bool {
				_, _, err := newer.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: named(name), Durability: durability, Shards: shards}, name)
				return err == nil
			})
		}
		publish := func(payload string) {
			p, err := a.Client().NewPublisher(streamOf("orders"), client.PublisherConfig{Idempotent: true})
			must(err)
			_, err = p.Publish(ctx, client.Message{Payload: []byte(payload)})
			must(errors.Join(err, p.Close(ctx)))
		}
		replicated := func(want uint64) {
			testkit.Eventually(t, "equal replicas", func() bool {
				var records uint64
				for _, g := range a.Broker().Cluster().State().Groups() {
					v, err := a.Broker().Consistency().VerifyGroup(ctx, g.ID, "")
					if err != nil || len(v.Differences)+len(v.Skipped) > 0 {
						return false
					}
					records += v.Records
				}
				return records == want
			})
		}
		stopAll := func() {
			for _, m := range c.Members() {
				m.Stop()
			}
		}
		logsOf := func(root, stream string) []string {
			return glob(newer, root, "streams/*/*", stream, "*/*/*.log")
		}
		create("orders", "Quorum", 1)
		create("local", "Durable", 3)
		publish("before")
		replicated(1)
		stopAll()
		backupA, backupB := a.SnapshotVolume(), b.SnapshotVolume()

		startConcurrently(t, a, b, newer)
		for _, name := range []string{"lost", "l2", "l3", "l4", "l5", "l6", "l7", "l8"} {
			create(name, "Quorum", 2)
		}
		publish("lost")
		replicated(2)
		groups := newer.Broker().Cluster().State().Groups()
		for _, g := range groups {
			must(newer.Broker().RaftNode().Group(g.ID).Snapshot(ctx))
		}
		stopAll()
		durable := logsOf("", "local")
		a.RestoreVolume(backupA)
		b.RestoreVolume(backupB)
		startConcurrently(t, a, b)
		publish("after")
		for _, g := range groups { // a group that has not committed since the restore would adopt the newer history
			testkit.Eventually(t, "a leader in the restored majority", func() bool {
				return a.Broker().RaftNode().Group(g.ID).Ready(ctx) == nil || b.Broker().RaftNode().Group(g.ID).Ready(ctx) == nil
			})
		}
		newer.Start()
		if _, err := newer.Broker().Admin().Stream(ctx, named("lost")); err == nil {
			t.Error("the broker serves the abandoned catalog")
		}
		replicated(2)
		sub, err := newer.Client().Subscribe(ctx, streamOf("orders"), client.SubscribeConfig{Start: client.Earliest()})
		must(err)
		defer sub.Close()
		for _, want := range []string{"before", "after"} {
			if e, err := sub.Next(ctx); err != nil || string(e.Payload) != want {
				t.Fatalf("got %q, %v, want %q", e.Payload, err, want)
			}
		}
		reported := func(want int) {
			testkit.Eventually(t, "the metric", func() bool {
				a.Broker().Cluster().Status(ctx)
				return metric(t, a, "felix_cluster_diverged_replicas") == float64(want) && len(newer.Broker().RaftNode().Quarantined()) == want
			})
		}
		reported(len(groups))
		if len(logsOf("diverged/*", "orders")) != 1 || len(logsOf("diverged/*", "lost")) != 2 || len(logsOf("", "lost")) > 0 {
			t.Errorf("quarantined logs: %v", logsOf("diverged/*", "*"))
		}
		must(a.Broker().Consistency().DeleteQuarantined(ctx, "z"))
		reported(0)
		if got := logsOf("", "local"); len(got) == 0 || !slices.Equal(got, durable) || len(logsOf("diverged/*", "*")) > 0 {
			t.Errorf("Durable logs %v, want %v; quarantined: %v", got, durable, logsOf("diverged/*", "*"))
		}
	})
}
