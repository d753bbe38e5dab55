package broker

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// A broker that is the only one stops and starts within the time that it is given, and has
// what it had: there is nobody to hand anything over to, and nobody to wait for.
func TestOnlyBrokerRestarts(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	a := c.add("a", func(cfg *Config) { cfg.Cluster.Replicas, cfg.Cluster.Voters = 1, 1 }).start()
	c.settled(1)
	ctx, cancel := context.WithTimeout(t.Context(), 3*testWait)
	defer cancel()
	if _, _, err := a.broker.Admin().CreateStream(ctx, admin.StreamSpec{Name: named("s"), Durability: "Quorum"}, ""); err != nil {
		t.Fatal(err)
	}
	for i := range 20 {
		at := a.client()
		// It may be refused for a while after the start: then it is not written.
		testkit.Eventually(t, "a publish is taken", func() bool {
			_, err := at.Publish(ctx, streamOf("s"), client.Message{Payload: fmt.Append(nil, i)})
			if err != nil && !errors.Is(err, client.ErrRetryable) {
				t.Fatal(err)
			}
			return err == nil
		})
		if i%10 == 9 {
			stopsInTime(t, a)
			a.start()
			c.settled(1)
		}
	}
	if n := c.count(ctx, a, "s", 0); n != 20 {
		t.Errorf("%d records of 20 are there", n)
	}
	testkit.Eventually(t, "it is ready", func() bool { return a.broker.member.check().Ready })
}

// A broker whose cluster has lost its majority stops within the time that it is given: a
// pod that nobody can end keeps the next one from coming.
func TestStopWithoutAMajority(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	all := []*memberBroker{c.add("a").start(), c.add("b").start(), c.add("z").start()}
	c.settled(3)
	for _, b := range all {
		stopsInTime(t, b)
	}
}

// stopsInTime stops a broker, within shutdown_timeout and a bit.
func stopsInTime(t *testing.T, b *memberBroker) {
	t.Helper()
	cfg := b.cfg
	cfg.setDefaults()
	allowed := time.Duration(cfg.ShutdownTimeout)
	ctx, cancel := context.WithTimeout(context.Background(), allowed)
	defer cancel()
	began := time.Now()
	if err := b.broker.Shutdown(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%s: %v", b.node, err)
	}
	// A pod has 15 s more than that before it is killed.
	testkit.TimeLimit(t, "shutdown of "+b.node, time.Since(began), allowed+15*time.Second)
	b.broker = nil
}
