package broker_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// A broker that is the only one stops and starts within the time that it is given, and has
// what it had: there is nobody to hand anything over to, and nobody to wait for.
func TestOnlyBrokerRestarts(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t)
		a := addMember(c, "a", func(cfg *broker.Config) { cfg.Cluster.Replicas, cfg.Cluster.Voters = 1, 1 }).Start()
		c.AwaitInSync()
		ctx := bounded(t)
		if _, _, err := a.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: named("s"), Durability: "Quorum"}, ""); err != nil {
			t.Fatal(err)
		}
		for i := range 20 {
			at := a.Client()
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
				a.Start()
				c.AwaitInSync()
			}
		}
		if n := countRecords(ctx, t, a, "s", 0); n != 20 {
			t.Errorf("%d records of 20 are there", n)
		}
		testkit.Eventually(t, "it is ready", func() bool { return a.Broker().ClusterCheck().Ready })
	})
}

// A broker whose cluster has lost its majority stops within the time that it is given: a
// pod that nobody can end keeps the next one from coming.
func TestStopWithoutAMajority(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := startCluster(t)
		all := c.Members()
		for _, b := range all {
			stopsInTime(t, b)
		}
	})
}

// stopsInTime stops a broker, within shutdown_timeout and a bit.
func stopsInTime(t *testing.T, b *simcluster.Node) {
	t.Helper()
	allowed := time.Duration(b.Broker().Config().ShutdownTimeout)
	ctx, cancel := context.WithTimeout(context.Background(), allowed)
	defer cancel()
	began := time.Now()
	if err := b.Broker().Shutdown(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%s: %v", b.Name, err)
	}
	// A pod has 15 s more than that before it is killed.
	testkit.TimeLimit(t, "shutdown of "+b.Name, time.Since(began), allowed+15*time.Second)
	_ = b.TryStop() // returns the error of Shutdown again
}
