package replica

import (
	"context"
	"net"
	"os"
	"sync/atomic"
	"testing"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// newFixtureWithUnreachable returns three brokers, of which the first leads and accepts no fetches, and a count of the
// attempts to fetch from it.
func newFixtureWithUnreachable(t *testing.T) (*fixture, *atomic.Int64) {
	var b *fixture
	timeouts := new(atomic.Int64)
	b = newFixture(t, 3, func(c *Config) {
		dial := c.Dial
		c.Dial = func(ctx context.Context, node string) (net.Conn, error) {
			if node == b.nodes[0].name {
				timeouts.Add(1)
				return nil, os.ErrDeadlineExceeded
			}
			return dial(ctx, node)
		}
	})
	return b, timeouts
}

// fillShards opens five shards with records and state.
func fillShards(b *fixture, leader *node) (keys []ShardKey) {
	for i := range 5 {
		keys = append(keys, b.openShard(leader, i, Opening{}))
		leader.increment(keys[i], true)
	}
	return keys
}

func TestInstallWaitsForAnUnreachableSenderOnce(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b, timeouts := newFixtureWithUnreachable(t)
		a, f := b.lead(0), b.nodes[2]
		f.pause(true)
		keys := fillShards(b, a)
		b.settle(a, b.nodes[1])
		a.snapshot()
		testkit.Must(t, f.install(a))
		if n := timeouts.Load(); n != 1 {
			t.Errorf("the install waited for the sender %d times, want once", n)
		}
		f.pause(false)
		b.checkReplicasEqual(keys...)
	})
}

func TestRepairsWaitForAnUnreachablePeerOnce(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b, timeouts := newFixtureWithUnreachable(t)
		a, f := b.lead(0), b.nodes[2]
		keys := fillShards(b, a)
		b.settle()
		f.snapshot()
		f.stop()
		f.fs = faultfs.New(9)
		f.open()
		b.waitUntil("the shards are repaired", func() bool { return f.g.Status().Repairing == 0 })
		if n := timeouts.Load(); n != 1 {
			t.Errorf("the repairs waited for the peer %d times, want once", n)
		}
		b.checkReplicasEqual(keys...)
	})
}
