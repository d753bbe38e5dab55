package consume

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// A release restores the attempt number, so the next consumer's claim has the same number as the released claim.
func TestResentReleaseDoesNotEndTheNextClaimOfAKey(t *testing.T) {
	testkit.Raced(t)
	for name, held := range map[string]time.Duration{"at once": 0, "later": time.Second, "after an extension": 15 * time.Second} {
		t.Run(name, func(t *testing.T) {
			simulate(t, true, 1, func(e *env) {
				e.configure(client.GroupConfig{Ordered: true})
				e.publish(0, 2)
				const host = "stopping"
				first := e.node.Client(func(c *client.Config) {
					c.Transport, c.Network = client.TransportTCP, e.cluster.Net.Host(host)
				})
				ctx, stop := context.WithCancel(e.Context())
				defer stop()
				started, ended := make(chan struct{}), make(chan error, 1)
				go func() {
					ended <- first.Consume(ctx, jobs, "g", client.ConsumeConfig{GracePeriod: -1}, func(ctx context.Context, _ client.Delivery) error {
						close(started)
						<-ctx.Done()
						return ctx.Err()
					})
				}()
				<-started
				var calls, running atomic.Int32
				e.start(client.ConsumeConfig{Concurrency: 2}, func(_ context.Context, d client.Delivery) error {
					calls.Add(1)
					if running.Add(1) > 1 || d.Attempts != 1 {
						e.Errorf("attempt %d of offset %d started as handler %d of its key", d.Attempts, d.Offset, running.Load())
					}
					defer running.Add(-1)
					time.Sleep(3 * time.Second)
					return nil
				})
				time.Sleep(held)

				e.cluster.Net.CutOneWay("a", host) // the broker applies the release, but its response is lost
				stop()
				time.Sleep(500 * time.Millisecond)
				if calls.Load() != 1 {
					e.Error("the released record was not redelivered")
				}
				e.cluster.Net.Reset("a", host)
				e.cluster.Net.HealAll()
				testkit.Must(e, <-ended)
				e.awaitDrained(10*time.Second, 0)
				if calls.Load() != 2 {
					e.Errorf("%d handler calls for 2 records", calls.Load())
				}
			})
		})
	}
}
