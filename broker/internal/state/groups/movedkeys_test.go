package groups

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func newRoutedGroup(t *testing.T, routing wire.Routing, shards uint32) *shardedGroup {
	s := newShardedGroup(t, routing, shards)
	s.routed = true
	s.configure(true)
	return s
}

// keyMoving returns a key that modulo routing moves between the given shards when two shards become three.
func keyMoving(from, to uint32) string {
	for i := 0; ; i++ {
		key := fmt.Append(nil, i)
		if wire.ShardOf(key, true, 2, wire.RoutingModulo) == from && wire.ShardOf(key, true, 3, wire.RoutingModulo) == to {
			return string(key)
		}
	}
}

// expectClaims polls a shard before and after a check, well within the grace period.
func (s *shardedGroup) expectClaims(shard, want int) {
	s.t.Helper()
	s.now += handoverCheckMS
	s.poll(shard, maxOpen)
	if s.poll(shard, maxOpen); len(s.shards[shard].claimed) != want {
		s.t.Fatalf("poll shard %d: got claims on offsets %v, want %d claims", shard, s.shards[shard].claimed, want)
	}
}

func TestUnmovedKeyNeedsNoOtherShard(t *testing.T) {
	s := newRoutedGroup(t, wire.RoutingModulo, 2)
	s.grow(1)
	s.publish(keyMoving(1, 1), 3)
	expectOffsets(t, s.shard(1).poll(1), 0)
}

func TestMovedKeyWaitsOnlyForItsEarlierRanges(t *testing.T) {
	s := newRoutedGroup(t, wire.RoutingModulo, 2)
	s.publish(keyMoving(0, 2), 2)
	s.publish(keyMoving(1, 2), 2)
	s.grow(1)
	s.publish(keyMoving(0, 2), 3)
	s.publish(keyMoving(1, 2), 3)
	s.shards[1].down = true
	s.expectClaims(0, 1)
	s.expectClaims(2, 0)
	s.ack(0, 1)
	s.expectClaims(2, 1)
	s.shards[1].down = false
	s.drain()
}

func TestMovedKeyKeepsTheGraceUnlessRoutedIsConfirmed(t *testing.T) {
	s := newRoutedGroup(t, wire.RoutingModulo, 2)
	s.grow(1)
	s.unconfirmed = true
	s.publish(keyMoving(0, 2), 3)
	s.expectClaims(2, 0)
	s.now += handoverGraceMS
	s.expectClaims(2, 1)
}

func TestRoutedGroupKeepsKeyOrderWithAnyClocks(t *testing.T) {
	testkit.Long(t)
	seed := testkit.Seed(t)
	for run := range testkit.Cases[uint64](100, 3000) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, run))
			s := newRoutedGroup(t, []wire.Routing{wire.RoutingModulo, wire.RoutingJump}[rng.IntN(2)], 1+rng.Uint32N(3))
			pace, routedSteps := rng.IntN(50), rng.IntN(1200)
			for step := range 400 {
				s.now += rng.Uint64N(50)
				s.unconfirmed, s.routed = step >= routedSteps, step < routedSteps+20
				switch n, shard := rng.IntN(100), rng.IntN(len(s.shards)); {
				case n < 2:
					s.grow(1 + rng.Uint32N(2))
				case n < 3 && rng.IntN(3) == 0:
					s.replay()
				case n < 6:
					s.shards[shard].skew = (rng.Int64N(21) - 10) * 3_600_000
				case n < 10:
					s.shards[shard].down = rng.IntN(3) == 0
				case n < 50:
					s.publish(fmt.Sprint("key", rng.IntN(12)), uint32(len(s.shards)))
				case n < 50+pace:
					s.poll(shard, 1+rng.IntN(5))
					s.ack(shard, maxOpen) // a claim would expire when the clock steps
				}
			}
			for _, k := range s.shards {
				k.down = false
			}
			s.drain()
		})
	}
}
