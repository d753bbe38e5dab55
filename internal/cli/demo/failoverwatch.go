package demo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/cli/devcluster"
)

// awaitLeader polls until it finds a running broker that leads the stream.
func (f *failover) awaitLeader(ctx context.Context) (*devcluster.Broker, error) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for {
		owner, err := f.queryOwner(ctx)
		if b := f.cluster.Broker(owner.NodeID); err == nil && b != nil && b.Running() {
			return b, nil
		}
		if sleep.For(ctx, 20*time.Millisecond) != nil {
			return nil, errors.Join(errors.New("timed out waiting for the stream's leader"), err)
		}
	}
}

// queryOwner asks each running broker in turn for the stream's leader.
func (f *failover) queryOwner(ctx context.Context) (client.ShardOwner, error) {
	var errs []error
	for i, c := range f.clients {
		if !f.cluster.Brokers[i].Running() {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, 2*time.Second)
		owners, err := c.ShardOwners(asking, f.stream)
		cancel()
		if err == nil && len(owners) == 1 && owners[0].NodeID != "" {
			return owners[0], nil
		}
		errs = append(errs, err)
	}
	return client.ShardOwner{}, errors.Join(errs...)
}

// awaitNewLeader returns the name of the leader that replaced the given broker, or "?" after a timeout.
func (f *failover) awaitNewLeader(ctx context.Context, old string) string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for {
		if owner, err := f.queryOwner(ctx); err == nil && owner.NodeID != old {
			return owner.NodeID
		}
		if sleep.For(ctx, 20*time.Millisecond) != nil {
			return "?"
		}
	}
}

// awaitNextAck waits until every publisher has an acknowledgement for a record published after the given time. It
// returns the shortest delay, which is the stream's outage. Longer delays can include reconnecting to another broker.
func (f *failover) awaitNextAck(ctx context.Context, at time.Time) (time.Duration, error) {
	limit := time.NewTimer(settleTimeout)
	defer limit.Stop()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for {
		var first time.Duration
		all := true
		for _, p := range f.publishers {
			acked := p.ackedSince(at)
			if acked == 0 {
				all = false
			} else if first == 0 || acked < first {
				first = acked
			}
		}
		if all {
			return first, nil
		}
		select {
		case <-tick.C:
		case <-limit.C:
			return 0, fmt.Errorf("nothing was acknowledged within %v of the kill", settleTimeout)
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
}

// awaitFullWindow waits briefly until at least publishWindow publishes are in flight across all publishers, so that the
// kill interrupts them. It returns the number in flight.
func (f *failover) awaitFullWindow(ctx context.Context) int {
	for deadline := time.Now().Add(2 * time.Second); time.Now().Before(deadline) && f.inFlight() < publishWindow; {
		if sleep.For(ctx, 100*time.Microsecond) != nil {
			break
		}
	}
	return f.inFlight()
}

func (f *failover) inFlight() int {
	n := 0
	for _, p := range f.publishers {
		n += p.outstanding()
	}
	return n
}
