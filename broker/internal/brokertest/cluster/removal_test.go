package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func withOneReplica(cfg *broker.Config) {
	cfg.Cluster.Groups, cfg.Cluster.Replicas, cfg.Cluster.Voters = 1, 1, 1
}

// awaitRemoval waits until n has stopped, and checks whether it stopped as requested.
func awaitRemoval(t *testing.T, n *simcluster.Node, decommissioned bool) {
	t.Helper()
	testkit.Eventually(t, "the broker stops", func() bool { return n.Err() != nil })
	err := n.Err()
	if got := errors.As(err, new(interface{ Decommissioned() })); got != decommissioned || !errors.Is(err, cluster.ErrRemoved) {
		t.Errorf("removal: got %v with decommissioned = %t, want %v and %t", err, got, cluster.ErrRemoved, decommissioned)
	}
	if errors.As(err, new(interface{ ShutdownFailed() })) {
		t.Errorf("shutdown after the removal: got %v, want a clean shutdown", err)
	}
}

func TestOnlyADrainedBrokerIsDecommissioned(t *testing.T) {
	t.Parallel()
	for name, drains := range map[string][]bool{"never drained": nil, "drained": {true}, "undrained": {true, false}} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				c := simcluster.Start(t, 3, withOneReplica)
				first, idle := c.Members()[0], c.Members()[2]
				operations, want := parts.Of(first.Broker()).Cluster, false
				for _, want = range drains {
					testkit.Must(t, operations.SetDraining(t.Context(), idle.Name, want))
					time.Sleep(time.Second)
				}
				testkit.Eventually(t, "the broker is empty", func() bool { return brokertest.Holdings(t, first, idle.Name) == "" })
				testkit.Must(t, operations.Remove(t.Context(), idle.Name, true))
				awaitRemoval(t, idle, want)

				testkit.Must(t, idle.TryStop())
				idle.Spawn()
				awaitRemoval(t, idle, false)
			})
		})
	}
}

// drainStartingBroker drains a broker that has registered, but has not received the response yet.
func drainStartingBroker(t *testing.T) (c *simcluster.Cluster, first, joining *simcluster.Node) {
	t.Helper()
	c = simcluster.Start(t, 1, withOneReplica)
	first, joining = c.Members()[0], c.Add("joining", withOneReplica)
	operations := parts.Of(first.Broker()).Cluster
	c.Net.Delay(first.Name, joining.Name, 100*time.Millisecond, 0)
	joining.Spawn()
	testkit.Eventually(t, "the broker is registered", func() bool { return len(operations.State().Brokers()) == 2 })
	testkit.Must(t, operations.SetDraining(t.Context(), joining.Name, true))
	return c, first, joining
}

func TestBrokerIsDecommissionedWhileItStarts(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		_, first, joining := drainStartingBroker(t)
		testkit.Must(t, parts.Of(first.Broker()).Cluster.Remove(t.Context(), joining.Name, false))
		awaitRemoval(t, joining, true)
	})
}

func TestStartingBrokerThatMissedItsRemovalStops(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, first, joining := drainStartingBroker(t)
		time.Sleep(150 * time.Millisecond) // the join response arrives, but the catalog does not
		c.Net.Cut(first.Name, joining.Name)
		c.Net.Reset(first.Name, joining.Name)
		testkit.Must(t, parts.Of(first.Broker()).Cluster.Remove(t.Context(), joining.Name, false))
		c.Net.Heal(first.Name, joining.Name)
		awaitRemoval(t, joining, false)
	})
}

func TestBrokerThatMissedItsDrainIsDecommissioned(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 2, withOneReplica)
		first, idle := c.Members()[0], c.Members()[1]
		operations := parts.Of(first.Broker()).Cluster
		c.Net.Cut(first.Name, idle.Name)
		c.Net.Reset(first.Name, idle.Name)
		testkit.Must(t, operations.SetDraining(t.Context(), idle.Name, true))
		time.Sleep(time.Second)
		c.Net.Heal(first.Name, idle.Name)
		testkit.Must(t, operations.Remove(t.Context(), idle.Name, false))
		awaitRemoval(t, idle, true)
	})
}

func TestBootstrapBrokerThatMissedItsRemovalIsDecommissioned(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 2, withOneReplica)
		first, second := c.Members()[0], c.Members()[1]
		operations := parts.Of(second.Broker()).Cluster
		testkit.Must(t, operations.SetDraining(t.Context(), first.Name, true))
		testkit.Eventually(t, "the broker is empty", func() bool {
			st := operations.Status(t.Context())
			return st.Brokers[0].Draining && st.Brokers[0].Holds == cluster.Holdings{}
		})
		c.Net.Cut(first.Name, second.Name)
		c.Net.Reset(first.Name, second.Name)
		testkit.Must(t, operations.Remove(t.Context(), first.Name, false))
		c.Net.Heal(first.Name, second.Name)
		awaitRemoval(t, first, true)
	})
}

// startDrainThatCannotFinish drains a broker whose Durable shard cannot move, because the destination fails its writes.
func startDrainThatCannotFinish(t *testing.T) (c *simcluster.Cluster, first, draining *simcluster.Node) {
	t.Helper()
	c = simcluster.Start(t, 2, withOneReplica)
	first, draining = c.Members()[0], c.Members()[1]
	operations := parts.Of(first.Broker()).Cluster
	brokertest.CreateStream(t, first, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Shards: 2})
	first.Disk().Inject(faultfs.Fault{Op: faultfs.OpMkdir, Name: brokertest.InStream("s"), Times: -1})
	testkit.Must(t, operations.SetDraining(t.Context(), draining.Name, true))
	time.Sleep(5 * time.Second)
	return c, first, draining
}

func wantOnlyCopyReported(t *testing.T, n *simcluster.Node) {
	t.Helper()
	awaitRemoval(t, n, false)
	if want := "may have the only copy of 1 Durable shards"; !strings.Contains(n.Err().Error(), want) {
		t.Errorf("exit: got %v, want an error with %q", n.Err(), want)
	}
}

func TestDrainingBrokerThatIsRemovedByForceFails(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		_, first, draining := startDrainThatCannotFinish(t)
		testkit.Must(t, parts.Of(first.Broker()).Cluster.Remove(t.Context(), draining.Name, true))
		wantOnlyCopyReported(t, draining)
	})
}

func TestDrainingBrokerThatIsReplacedDuringAPartitionFails(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, first, draining := startDrainThatCannotFinish(t)
		c.Net.Cut(first.Name, draining.Name)
		c.Net.Reset(first.Name, draining.Name)
		operations := parts.Of(first.Broker()).Cluster
		old, _ := operations.State().Broker(draining.Name)
		replacement := catalog.Broker{NodeID: old.NodeID, Instance: "replacement", Peer: "replacement:5002"}
		r, err := operations.Propose(t.Context(), catalog.RegisterBroker{Broker: replacement, Replaces: old.Instance})
		testkit.Must(t, errors.Join(err, r.Err))
		time.Sleep(5 * time.Second)
		c.Net.Heal(first.Name, draining.Name)
		wantOnlyCopyReported(t, draining)
	})
}

// The owner cannot verify its log, so the old copy stays on a broker that owns nothing.
func TestDrainedBrokerThatRetainsAnOldCopyFails(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 2, withOneReplica)
		first, draining := c.Members()[0], c.Members()[1]
		operations := parts.Of(first.Broker()).Cluster
		brokertest.CreateStream(t, first, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Shards: 2})
		failCalls(first, "shard.verify")
		testkit.Must(t, operations.SetDraining(t.Context(), draining.Name, true))
		testkit.Eventually(t, "the old copy is retained", func() bool {
			_, retained := parts.Of(draining.Broker()).Transfers.OldCopies()
			return retained == 1
		})
		testkit.Eventually(t, "the broker is removed", func() bool { return operations.Remove(t.Context(), draining.Name, false) == nil })
		awaitRemoval(t, draining, false)
		if want := "only intact copy of 1 moved shards"; !strings.Contains(draining.Err().Error(), want) {
			t.Errorf("exit: got %v, want an error with %q", draining.Err(), want)
		}
	})
}
