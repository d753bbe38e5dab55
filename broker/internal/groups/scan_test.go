package groups

import (
	"fmt"
	"testing"

	"felix.dev/felix/broker/wire"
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
			s.publish(arrivals[1-shard][0], count)
		}
	}
	s.poll(0, 1)
	s.poll(1, 1)
	s.now += handoverGraceMS
	return s
}

func TestFullShardsKeepKeyOrder(t *testing.T) {
	for _, full := range []uint32{1, 2} {
		s := newFullShards(t, full)
		s.poll(1, 1)
		s.poll(1, 1)
		s.drain()
		for i := range s.shards {
			s.poll(i, 1)
			s.shard(i).change(func(g *group) {
				if g.describe().Lag != 0 || len(g.handover.scans) != 0 {
					t.Errorf("shard %d ends with %+v", i, g.header)
				}
			})
		}
	}
}

func TestScannedRecordsAreNotLost(t *testing.T) {
	for name, event := range map[string]func(*shardedGroup, *groupShard){
		"seek": func(s *shardedGroup, _ *groupShard) { s.replay() },
		"redrive": func(_ *shardedGroup, k *groupShard) {
			k.expect(&wire.GroupDeadLetter{Offset: k.claimed[0]}, success)
			k.expect(&wire.GroupRedrive{Offset: k.claimed[0]}, success)
		},
		"restore": func(_ *shardedGroup, k *groupShard) { k.change(func(g *group) { g.restartHandover(3) }) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newFullShards(t, 2)
			s.poll(0, 1)
			s.ack(0, 1)
			s.poll(0, 1)
			k := s.shard(0)
			key := k.log[k.claimed[0]].key
			if event(s, k); name == "restore" {
				s.finished[key] = 0
			}
			k.claimed = nil
			s.drain()
		})
	}
}
