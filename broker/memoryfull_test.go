package broker_test

import (
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/memory"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// exhaustStateMemory leaves a broker no memory for shard state, until the returned function is called.
func exhaustStateMemory(n *simcluster.Node) (release func()) {
	budget := n.Broker().Env().Memory
	size := budget.StoredLimit()
	budget.Charge(memory.State, size)
	return func() { budget.Release(memory.State, size) }
}

func TestRetryingPublishersReportFullMemory(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, a, b, z := startOneGroup(t, lowMemory)
		createStream(t, a, admin.StreamSpec{Name: named("s"), Durability: "Quorum"})
		defer exhaustStateMemory(z)()
		time.Sleep(10 * time.Second)
		for _, via := range []*simcluster.Node{a, b, z} {
			cl := c.Dial([]*simcluster.Node{via}, func(cfg *client.Config) { cfg.PublishTimeout = 1500 * time.Millisecond })
			for _, cfg := range []client.PublisherConfig{{Idempotent: true, StopOnError: true}, {AtLeastOnce: true}} {
				p, err := cl.NewPublisher(streamOf("s"), cfg)
				testkit.Must(t, err)
				_, err = p.Publish(t.Context(), client.Message{ID: "order-1"})
				testkit.Must(t, err)
				if err = p.Close(t.Context()); errors.Is(err, client.ErrOutcomeUnknown) {
					t.Errorf("%+v through %s: %v", cfg, via.Name, err)
				}
				expectReason(t, err, stream.ReasonMemoryFull, "broker z")
			}
		}
	})
}
