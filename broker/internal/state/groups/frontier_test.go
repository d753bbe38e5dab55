package groups

import (
	"fmt"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// newFullShards returns a group whose first shards are full of parked records. Behind those, a slower publisher has
// stored two records of a key that has moved to the other one of shards 0 and 1.
func newFullShards(t *testing.T, full uint32) *shardedGroup {
	s := newShardedGroup(t, wire.RoutingModulo, 2)
	s.configure(true)
	s.grow(1)
	var arrivals [2][]string
	for i := 0; min(len(arrivals[0]), len(arrivals[1])) <= maxOpen; i++ {
		key := fmt.Append(nil, i)
		if to := wire.ShardOf(key, true, 3, s.routing); to == 1-wire.ShardOf(key, true, 2, s.routing) {
			arrivals[to] = append(arrivals[to], string(key))
		}
	}
	for shard := range full {
		s.shards[shard].readLimit = maxOpen
		for i := range maxOrderedOpen + 10 {
			s.publish(arrivals[shard][1+i%maxOpen], 3)
		}
	}
	for shard := range full {
		for _, count := range []uint32{2, 2, 3} {
			s.now++
			s.publish(arrivals[1-shard][0], count)
		}
	}
	s.poll(0, 1)
	s.poll(1, 1)
	s.now += handoverGraceMS
	return s
}

func TestFullShardsKeepKeyOrder(t *testing.T) {
	testkit.Long(t)
	for _, full := range []uint32{1, 2} {
		s := newFullShards(t, full)
		s.poll(1, 1)
		s.poll(1, 1)
		s.drain()
		for i := range s.shards {
			s.poll(i, 1)
			s.shard(i).change(func(g *group) {
				if g.describe().Lag != 0 {
					t.Errorf("shard %d ends with %+v", i, g.header)
				}
			})
		}
	}
}

func TestFrontierWithTooManyKeysKeepsKeyOrder(t *testing.T) {
	s := newShardedGroup(t, wire.RoutingModulo, 2)
	s.kafka, s.partition = true, func(_ string, count uint32) uint32 { return count - 1 }
	s.configure(true)
	s.grow(1)
	for _, count := range []uint32{2, 3} {
		s.shards[count-1].readLimit = maxOpen
		for key := range maxFrontierHeads + 10 {
			s.now++
			s.publish(fmt.Sprint(key), count)
		}
	}
	s.poll(1, 1)
	s.shard(1).change(func(g *group) {
		if f, err := g.frontier(); err != nil || len(f.Heads) != maxFrontierHeads {
			t.Errorf("the frontier is not at its limit: %v", err)
		}
	})
	s.poll(2, 1)
	s.poll(2, 1)
	s.drain()
}

func TestCheckFromBeforeASeekReleasesNothing(t *testing.T) {
	s := newShardedGroup(t, wire.RoutingModulo, 1)
	s.configure(true)
	s.publish(returningKey, 1)
	s.grow(1)
	s.publish(returningKey, 2)
	s.poll(0, 1)
	s.poll(1, 1)
	s.ack(0, 1)
	s.now += handoverGraceMS
	c := s.check(1)
	s.replay()
	s.poll(1, 1)
	s.shard(1).change(func(g *group) { g.completeCheck(c) })
	s.poll(1, 1)
	s.drain()
}

func TestChecksEndAfterTheAdoptionWindow(t *testing.T) {
	s := newShardedGroup(t, wire.RoutingModulo, 2)
	s.configure(true)
	s.grow(1)
	s.publishKeys(3)
	s.drain()
	s.now += uint64(wire.AdoptionWindow.Milliseconds())
	s.publishKeys(3)
	for i := range s.shards { // the records stay unfinished, as under load
		s.poll(i, maxOpen)
		s.shard(i).change(func(g *group) {
			if g.handover.settled != wire.LastRank(3) || g.blocked != 0 {
				t.Errorf("shard %d has %d blocked records and %+v", i, g.blocked, g.handover)
			}
		})
	}
}

func TestRedriveAfterASeekWaitsForItsTurnOnAFullShard(t *testing.T) {
	s := newFullShards(t, 1)
	k := s.shard(0)
	k.change(func(g *group) { // a backward seek leaves such a dead letter ahead of the group
		g.dead.put(maxOrderedOpen+5, &deadLetter{})
		g.deadLetters++
	})
	k.poll(1)
	k.expect(&wire.GroupRedrive{Offset: maxOrderedOpen + 5}, success)
	k.change(func(g *group) {
		if e := g.find(maxOrderedOpen + 5); e != nil {
			t.Errorf("the redrive opened the unread record %+v", e)
		}
	})
}
