package broker_test

import (
	"errors"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/internal/testkit"
)

// A removed broker that returns with its old volume joins as a new instance. It gets the state committed since, and
// uses none of its old data.
func TestRemovedBrokerRejoinsAsNewInstance(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t)
		rejoin := func(cfg *broker.Config) { cfg.Cluster.Rejoin = true }
		a := addMember(c, "a", rejoin).Start()
		addMember(c, "b", rejoin).Start()
		z := addMember(c, "z", rejoin).Start()
		c.AwaitInSync()
		ctx := bounded(t)
		if _, _, err := a.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: named("s"), Durability: "Quorum", Shards: 2}, ""); err != nil {
			t.Fatal(err)
		}
		if _, _, err := a.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: named("d"), Durability: "Durable", Shards: 3}, ""); err != nil {
			t.Fatal(err)
		}
		through := a.Client()
		keyedPublisher(ctx, t, through, "d", new(int))(20)
		published := 0
		publish := keyedPublisher(ctx, t, through, "s", &published)
		publish(20)
		instance := z.Broker().Self().Instance
		if err := a.Broker().Cluster().SetDraining(ctx, "z", true); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "nothing is on z", func() bool { return holdings(t, a, "z") == "" })
		z.Stop()
		testkit.Eventually(t, "z is removed", func() bool { return a.Broker().Cluster().Remove(ctx, "z", false) == nil })
		testkit.Eventually(t, "the removal is measured", func() bool { return metric(t, a, "felix_history_bytes{removed_brokers}") > 0 })
		publish(20)

		z.Config.Cluster.Rejoin = false
		if err := z.TryStart(testWait); !errors.Is(err, cluster.ErrRemoved) {
			t.Fatalf("nobody said that it may: got %v", err)
		}
		z.Config.Cluster.Rejoin = true
		z.Start()
		c.AwaitInSync()
		if now := z.Broker().Self().Instance; now == instance {
			t.Error("it is the same instance as before")
		}
		if b, ok := a.Broker().Cluster().State().Broker("z"); !ok || b.Instance != z.Broker().Self().Instance {
			t.Errorf("got %+v", b)
		}
		if !a.Broker().Cluster().State().WasRemoved("z", instance) {
			t.Error("the old instance might come back")
		}
		if _, err := z.Disk().Stat(filepath.Join(z.Config.DataDir, datadir.QuarantineDir, instance, cluster.BookName)); err != nil {
			t.Errorf("what it had is not set aside: %v", err)
		}
		if got := metric(t, z, "felix_cluster_removed_directories"); got != 0 {
			t.Errorf("a drained broker reports %v quarantined directories with records", got)
		}
		publish(20)
		n := 0
		for shard := range uint32(2) {
			n += countRecords(ctx, t, z, "s", shard)
		}
		if n != published {
			t.Errorf("%d records of %d are there", n, published)
		}
		if b := z.Broker(); b.Err() != nil || b.Cluster().Err() != nil {
			t.Errorf("got %v, %v", b.Err(), b.Cluster().Err())
		}
	})
}
