package cluster

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// The newer broker has Raft snapshots beyond the end of the restored majority's logs.
func TestBrokerRebuildsAfterMajorityRollback(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, ctx := brokertest.NewCluster(t), t.Context()
		a, b, newer := brokertest.AddMember(c, "a").Start(), brokertest.AddMember(c, "b").Start(), brokertest.AddMember(c, "z").Start()
		c.AwaitInSync()
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		create := func(name, durability string, shards uint32) {
			testkit.Eventually(t, "stream "+name, func() bool {
				_, _, err := newer.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named(name), Durability: durability, Shards: shards}, name)
				return err == nil
			})
		}
		publish := func(payload string) {
			p, err := a.Client().NewPublisher(brokertest.StreamOf("orders"), client.PublisherConfig{Idempotent: true})
			must(err)
			_, err = p.Publish(ctx, client.Message{Payload: []byte(payload)})
			must(errors.Join(err, p.Close(ctx)))
		}
		replicated := func(want uint64) {
			testkit.Eventually(t, "equal replicas", func() bool {
				var records uint64
				for _, g := range parts.Of(a.Broker()).Cluster.State().Groups() {
					v, err := parts.Of(a.Broker()).Consistency.VerifyGroup(ctx, g.ID, "")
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
			return brokertest.Glob(newer, root, "streams/*/*", stream, "*/*/*.log")
		}
		create("orders", "Quorum", 1)
		create("local", "Durable", 3)
		publish("before")
		replicated(1)
		stopAll()
		backupA, backupB := a.SnapshotVolume(), b.SnapshotVolume()

		brokertest.StartConcurrently(t, a, b, newer)
		for _, name := range []string{"lost", "l2", "l3", "l4", "l5", "l6", "l7", "l8"} {
			create(name, "Quorum", 2)
		}
		publish("lost")
		replicated(2)
		groups := parts.Of(newer.Broker()).Cluster.State().Groups()
		for _, g := range groups {
			must(parts.Of(newer.Broker()).RaftNode.Group(g.ID).Snapshot(ctx))
		}
		stopAll()
		durable := logsOf("", "local")
		a.RestoreVolume(backupA)
		b.RestoreVolume(backupB)
		brokertest.StartConcurrently(t, a, b)
		publish("after")
		for _, g := range groups { // a group that has not committed since the restore would adopt the newer history
			testkit.Eventually(t, "a leader in the restored majority", func() bool {
				return parts.Of(a.Broker()).RaftNode.Group(g.ID).Ready(ctx) == nil || parts.Of(b.Broker()).RaftNode.Group(g.ID).Ready(ctx) == nil
			})
		}
		newer.Start()
		if _, err := newer.Broker().Admin().Stream(ctx, brokertest.Named("lost")); err == nil {
			t.Error("the broker serves the abandoned catalog")
		}
		replicated(2)
		sub, err := newer.Client().Subscribe(ctx, brokertest.StreamOf("orders"), client.SubscribeConfig{Start: client.Earliest()})
		must(err)
		defer sub.Close()
		for _, want := range []string{"before", "after"} {
			if e, err := sub.Next(ctx); err != nil || string(e.Payload) != want {
				t.Fatalf("got %q, %v, want %q", e.Payload, err, want)
			}
		}
		reported := func(want int) {
			testkit.Eventually(t, "the metric", func() bool {
				parts.Of(a.Broker()).Cluster.Status(ctx)
				return brokertest.Metric(t, a, "felix_cluster_diverged_replicas") == float64(want) && len(parts.Of(newer.Broker()).RaftNode.Quarantined()) == want
			})
		}
		reported(len(groups))
		if len(logsOf("diverged/*", "orders")) != 1 || len(logsOf("diverged/*", "lost")) != 2 || len(logsOf("", "lost")) > 0 {
			t.Errorf("quarantined logs: %v", logsOf("diverged/*", "*"))
		}
		must(parts.Of(a.Broker()).Consistency.DeleteQuarantined(ctx, "z"))
		reported(0)
		if got := logsOf("", "local"); len(got) == 0 || !slices.Equal(got, durable) || len(logsOf("diverged/*", "*")) > 0 {
			t.Errorf("Durable logs %v, want %v; quarantined: %v", got, durable, logsOf("diverged/*", "*"))
		}
	})
}

// The records that a replica received after the snapshot exist nowhere else once the other volumes are rolled back.
func TestUnassignedReplicaIsDeletedOnlyIfItsGroupHasItsRecords(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, event := range []string{"rollback", "rollback and corruption", "move"} {
		rollBack := event != "move"
		t.Run(event, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c, ctx := brokertest.NewCluster(t), t.Context()
				for _, name := range []string{"a", "b", "c", "d"} {
					brokertest.AddMember(c, name, func(cfg *broker.Config) { cfg.Cluster.Groups = 1 }).Start()
				}
				c.AwaitInSync()
				group := func(at *simcluster.Node) catalog.Group {
					g, _ := parts.Of(at.Broker()).Cluster.State().Group(1)
					return g
				}
				var holders []*simcluster.Node
				var spare *simcluster.Node
				for _, n := range c.Members() {
					if slices.Contains(group(n).Target, n.Name) {
						holders = append(holders, n)
					} else {
						spare = n
					}
				}
				a := holders[0]
				move := func(from, to *simcluster.Node) {
					testkit.Must(t, a.Admin().MoveReplica(ctx, 1, from.Name, to.Name, ""))
					testkit.Eventually(t, "the move", func() bool {
						return !slices.ContainsFunc(group(a).Members, func(m catalog.Member) bool { return m.Node == from.Name })
					})
				}
				publish := func(payload string) {
					p, err := a.Client().NewPublisher(brokertest.StreamOf("orders"), client.PublisherConfig{Idempotent: true})
					testkit.Must(t, err)
					pending, err := p.Publish(ctx, client.Message{Payload: []byte(payload)})
					testkit.Must(t, err)
					_, err = pending.Wait(ctx)
					testkit.Must(t, errors.Join(err, p.Close(ctx)))
				}
				brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("orders"), Durability: "Quorum"})
				publish("before")
				var snapshots []*faultfs.FS
				for _, n := range holders {
					snapshots = append(snapshots, n.SnapshotVolume())
				}
				move(holders[2], spare)
				publish("only copy")
				stored := func(root string) bool {
					return slices.ContainsFunc(brokertest.Glob(spare, root, "streams/*/*/orders/*/*/*.log"), func(segment string) bool {
						b, err := vfs.ReadFile(spare.Disk(), segment)
						return err == nil && bytes.Contains(b, []byte("only copy"))
					})
				}
				testkit.Eventually(t, "the new replica has the record", func() bool { return stored("") })
				if event == "rollback and corruption" {
					testkit.Must(t, parts.Of(spare.Broker()).RaftNode.Group(1).Snapshot(ctx))
				}
				spare.Stop()

				if rollBack {
					for _, n := range holders {
						n.Stop()
					}
					for i, n := range holders {
						n.RestoreVolume(snapshots[i])
					}
					brokertest.StartConcurrently(t, holders...)
				} else {
					move(spare, holders[2])
				}
				publish("after")
				if event == "rollback and corruption" {
					snapshot := brokertest.Glob(spare, "raft/g1/*.snap")
					if len(snapshot) != 1 {
						t.Fatalf("snapshots: %v", snapshot)
					}
					testkit.Must(t, vfs.WriteFileAtomic(spare.Disk(), snapshot[0], []byte("corrupt"), 0o600))
					spare.Start()
					time.Sleep(5 * time.Second)
					if !stored("") {
						t.Error("a replica that could not be compared was deleted")
					}
					return
				}
				spare.Start()
				testkit.Eventually(t, "the replica's removal", func() bool { return len(brokertest.Glob(spare, "raft/g1*")) == 0 })

				saved := stored("diverged/g1-*")
				reported := slices.ContainsFunc(parts.Of(spare.Broker()).RaftNode.Quarantined(), func(d quorum.Divergence) bool { return d.Group == 1 })
				if live := brokertest.Glob(spare, "streams/*/*/orders/*/*/*.log"); saved != rollBack || reported != rollBack || len(live) > 0 {
					t.Errorf("record saved: %v, quarantine reported: %v, want %v; logs left in place: %v", saved, reported, rollBack, live)
				}
			})
		})
	}
}
