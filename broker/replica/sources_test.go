package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"unicode/utf8"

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

func TestFailedInstallNamesEachPeersCause(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		stateful bool
		peers    int
		detail   string
		want     []string
	}{
		"records":     {false, 2, "", []string{"from p0: p0 is down", "from p1: p1 is down"}},
		"state":       {true, 2, "", []string{"from p0: p0 is down", "from p1: p1 is down"}},
		"long causes": {false, 2, strings.Repeat("é", 5000), []string{"from p0: p0 is down", "from p1: p1 is down"}},
		"many peers":  {false, 99, strings.Repeat("é", 5000), []string{"from p1: p1 is down", "and 92 more"}},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				b := newFixture(t, 3, func(c *Config) {
					c.Peers = func() (nodes []string) {
						for i := range tt.peers {
							nodes = append(nodes, fmt.Sprint("p", i))
						}
						return nodes
					}
					c.Dial = func(_ context.Context, node string) (net.Conn, error) {
						return nil, errors.New(node + " is down" + tt.detail)
					}
				})
				a, f := b.lead(0), b.nodes[2]
				f.pause(true)
				key := b.openShard(a, 0, Opening{})
				a.mustPublish(key, "x")
				if tt.stateful {
					a.increment(key, true)
				}
				b.settle(a, b.nodes[1])
				a.snapshot()

				const maxBytes = 4096
				got := fmt.Sprint(f.install(a))
				if len(got) > maxBytes || !utf8.ValidString(got) {
					t.Fatalf("install: got an error of %d bytes, want valid UTF-8 of at most %d", len(got), maxBytes)
				}
				for _, want := range tt.want {
					if !strings.Contains(got, want) {
						t.Errorf("install: got %q, want it to contain %q", got, want)
					}
				}
			})
		})
	}
}
