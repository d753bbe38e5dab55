package storage

import (
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestMemoryBudgetFollowsTheDetectedLimit(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, _, n := brokertest.StartCore(t)
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("m"), Durability: "Memory"})
		cl := n.Client(func(cfg *client.Config) { cfg.Transport = client.TransportTCP })
		for range 250 {
			_, err := cl.Publish(ctx, brokertest.StreamOf("m"), client.Message{Payload: make([]byte, 64_000)})
			testkit.Must(t, err)
		}
		const unreadable = 0
		var cgroup atomic.Int64
		parts.Of(n.Broker()).WatchMemory(ctx, func() (memory.Limit, error) {
			if limit := cgroup.Load(); limit != unreadable {
				return memory.Limit{Bytes: limit, Source: memory.FromCgroup}, nil
			}
			return memory.Limit{Bytes: 1 << 40, Source: memory.FromHost}, syscall.EMFILE
		})
		for _, step := range []struct{ limit, want int64 }{{20e6, 12e6}, {unreadable, 12e6}, {1000e6, 600e6}} {
			cgroup.Store(step.limit)
			time.Sleep(2 * time.Second)
			budget, rings := brokertest.Metric(t, n, "felix_memory_budget_bytes"), brokertest.Metric(t, n, "felix_memory_used_bytes{rings}")
			if int64(budget) != step.want || rings > budget {
				t.Errorf("with a limit of %d, the budget is %.0f and rings use %.0f; want them within %d", step.limit, budget, rings, step.want)
			}
		}
	})
}

func TestStreamLimitOfAnExistingClusterOnlyRises(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		n := brokertest.AddMember(c, "a", func(cfg *broker.Config) { cfg.Limits.MaxStreams = 5 }).Start()
		for _, step := range []struct{ configured, want int }{{20000, 20000}, {0, 20000}, {3, 20000}} {
			n.Stop()
			n.Config.Limits.MaxStreams = step.configured
			n.Start()
			c.AwaitInSync()
			time.Sleep(10 * time.Second)
			if got := parts.Of(n.Broker()).Cluster.State().Settings().MaxStreams; got != step.want {
				t.Errorf("after a restart with limits.streams %d, the cluster's limit is %d, want %d", step.configured, got, step.want)
			}
		}
	})
}
