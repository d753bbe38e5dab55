package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// The only broker of a cluster restarts within its time limits and retains its data, with no peer to transfer
// leadership to or wait for.
func TestOnlyBrokerRestarts(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		a := brokertest.AddMember(c, "a", func(cfg *broker.Config) { cfg.Cluster.Replicas, cfg.Cluster.Voters = 1, 1 }).Start()
		c.AwaitInSync()
		ctx := brokertest.Bounded(t)
		if _, _, err := a.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum"}, ""); err != nil {
			t.Fatal(err)
		}
		for i := range 20 {
			at := a.Client()
			// Publishes may be rejected, without being written, shortly after the start.
			testkit.Eventually(t, "a publish is taken", func() bool {
				_, err := at.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: fmt.Append(nil, i)})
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
		if n := brokertest.CountRecords(ctx, t, a, "s", 0); n != 20 {
			t.Errorf("%d records of 20 are there", n)
		}
		testkit.Eventually(t, "it is ready", func() bool { return parts.Of(a.Broker()).ClusterCheck().Ready })
	})
}

// A broker stops in time even if its cluster has lost the majority, because a pod that does not terminate blocks its
// replacement.
func TestStopWithoutAMajority(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		all := c.Members()
		for _, b := range all {
			stopsInTime(t, b)
		}
	})
}

// stopsInTime stops a broker and fails if that takes much longer than shutdown_timeout.
func stopsInTime(t *testing.T, b *simcluster.Node) {
	t.Helper()
	allowed := time.Duration(brokertest.ConfigOf(b.Broker()).ShutdownTimeout)
	ctx, cancel := context.WithTimeout(context.Background(), allowed)
	defer cancel()
	began := time.Now()
	if err := b.Broker().Shutdown(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%s: %v", b.Name, err)
	}
	// A pod's termination grace period is 15 s longer.
	testkit.TimeLimit(t, "shutdown of "+b.Name, time.Since(began), allowed+15*time.Second)
	_ = b.TryStop() // returns the error of Shutdown again
}
