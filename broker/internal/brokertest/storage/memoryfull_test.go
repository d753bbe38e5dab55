package storage

import (
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// exhaustStateMemory leaves a broker no memory for shard state, until the returned function is called.
func exhaustStateMemory(n *simcluster.Node) (release func()) {
	budget := parts.Of(n.Broker()).Env.Memory
	size := budget.StoredLimit() + statemem.Reserve(budget.StoredLimit())
	budget.Charge(memory.State, size)
	return func() { budget.Release(memory.State, size) }
}

func TestRetryingPublishersReportFullMemory(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, a, b, z := brokertest.StartOneGroup(t, brokertest.LowMemory)
		brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum"})
		defer exhaustStateMemory(z)()
		time.Sleep(10 * time.Second)
		for _, via := range []*simcluster.Node{a, b, z} {
			cl := c.Dial([]*simcluster.Node{via}, func(cfg *client.Config) { cfg.PublishTimeout = 1500 * time.Millisecond })
			for _, cfg := range []client.PublisherConfig{{Idempotent: true, StopOnError: true}, {AtLeastOnce: true}} {
				p, err := cl.NewPublisher(brokertest.StreamOf("s"), cfg)
				testkit.Must(t, err)
				_, err = p.Publish(t.Context(), client.Message{ID: "order-1"})
				testkit.Must(t, err)
				if err = p.Close(t.Context()); errors.Is(err, client.ErrOutcomeUnknown) {
					t.Errorf("%+v through %s: %v", cfg, via.Name, err)
				}
				brokertest.ExpectReason(t, err, stream.ReasonMemoryFull, "broker z")
			}
		}
	})
}

func TestDescribeNamesTheCauseOfADeferredDeadLetter(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n, ctx := brokertest.NewCluster(t).AddStandalone("core", brokertest.WithMemory(brokertest.LowMemory)).Start(), t.Context()
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"})
		_, err := n.Client().Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: []byte("poison")})
		testkit.Must(t, err)
		group := n.Client().Group(brokertest.StreamOf("s"), "g")
		poll := func() []client.Delivery {
			deliveries, err := group.Poll(ctx, 0, client.PollOptions{})
			testkit.Must(t, err)
			return deliveries
		}
		expectCause := func(want string) {
			t.Helper()
			if info, err := group.Describe(ctx, 0); err != nil || info.DeferredReason != want {
				t.Fatalf("got %+v, %v, want the cause %q", info, err, want)
			}
		}
		delivery := poll()[0]
		release := exhaustStateMemory(n)
		expectCause("")
		brokertest.ExpectReason(t, group.DeadLetter(ctx, delivery), stream.ReasonMemoryFull)
		expectCause(stream.ReasonMemoryFull)
		release()
		testkit.Must(t, group.DeadLetter(ctx, delivery))
		expectCause("")
	})
}
