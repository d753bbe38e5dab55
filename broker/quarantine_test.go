package broker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/datadir"
	"felix.dev/felix/internal/testkit"
)

// A cluster that grows, shrinks and grows again, with the volume of the last time: the
// broker joins as a new one, with what the others have agreed on since, and nothing of
// what it had.
func TestRemovedBrokerComesBackWithItsData(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	rejoin := func(cfg *Config) { cfg.Cluster.Rejoin = true }
	a := c.add("a", rejoin).start()
	c.add("b", rejoin).start()
	z := c.add("z", rejoin).start()
	c.settled(3)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testWait)
	defer cancel()
	if _, _, err := a.broker.Admin().CreateStream(ctx, admin.StreamSpec{Name: named("s"), Durability: "Quorum", Shards: 2}, ""); err != nil {
		t.Fatal(err)
	}
	through := a.client()
	published := 0
	publish := keyedPublisher(ctx, t, through, "s", &published)
	publish(20)
	instance := z.broker.member.self.Instance
	if err := a.broker.member.cluster.SetDraining(ctx, "z", true); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "nothing is on z", func() bool { return c.holds(a, "z") == "" })
	z.stop()
	testkit.Eventually(t, "z is removed", func() bool { return a.broker.member.cluster.Remove(ctx, "z", false) == nil })
	publish(20)

	z.cfg.Cluster.Rejoin = false
	if b, err := Start(ctx, z.cfg); !errors.Is(err, cluster.ErrRemoved) {
		t.Fatalf("nobody said that it may: got %v, %v", b, err)
	}
	z.cfg.Cluster.Rejoin = true
	z.start()
	c.settled(3)
	if now := z.broker.member.self.Instance; now == instance {
		t.Error("it is the same instance as before")
	}
	if b, ok := a.broker.member.cluster.State().Broker("z"); !ok || b.Instance != z.broker.member.self.Instance {
		t.Errorf("got %+v", b)
	}
	if !a.broker.member.cluster.State().WasRemoved("z", instance) {
		t.Error("the old instance might come back")
	}
	if _, err := os.Stat(filepath.Join(z.cfg.DataDir, datadir.QuarantineDir, instance, cluster.BookName)); err != nil {
		t.Errorf("what it had is not set aside: %v", err)
	}
	publish(20)
	n := 0
	for shard := range uint32(2) {
		n += c.count(ctx, z, "s", shard)
	}
	if n != published {
		t.Errorf("%d records of %d are there", n, published)
	}
	if b := z.broker; b.Err() != nil || b.member.cluster.Err() != nil {
		t.Errorf("got %v, %v", b.Err(), b.member.cluster.Err())
	}
}
