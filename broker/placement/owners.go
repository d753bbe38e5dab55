package placement

import (
	"iter"

	"felix.dev/felix/broker/catalog"
)

// ownerLoad counts each broker's unreplicated shards. A migrating shard counts for its destination.
func ownerLoad(s *catalog.State) map[string]int {
	load := make(map[string]int)
	for _, b := range s.Brokers() {
		load[b.NodeID] = s.ShardsOwnedBy(b.NodeID)
	}
	for e := range s.Unsettled() {
		for _, p := range e.Places {
			if p.Moving != "" {
				load[p.Moving]++
				load[p.Owner]--
			}
		}
	}
	return load
}

// moveCandidates yields the streams that may need a migration started or cancelled. It scans all streams only while a
// draining or removed broker still owns shards.
func moveCandidates(s *catalog.State, b *brokers) iter.Seq[*catalog.Entry] {
	staying := 0
	for _, node := range b.nodes {
		staying += s.ShardsOwnedBy(node)
	}
	if staying == s.OwnedShards() {
		return s.Unsettled()
	}
	return s.All()
}

// ownerMoves returns the migrations to begin for shards that must leave their owner, and the migrations to
// cancel because their destination is draining or removed.
func ownerMoves(v View) (moves, cancels []catalog.MoveShard) {
	b := brokersOf(v)
	load := ownerLoad(v.State)
	up := b.upNodes()
	for e := range moveCandidates(v.State, &b) {
		if e.Deleting {
			continue
		}
		for i, p := range e.Places {
			if p.Owner == "" {
				continue
			}
			m := catalog.MoveShard{Name: e.Spec.Name, Incarnation: e.Incarnation, Shard: uint32(i), Epoch: p.Epoch}
			if p.Moving != "" {
				if b.has(p.Moving) {
					continue // the migration is still valid
				}
				m.To = p.Moving
				cancels = append(cancels, m)
				m.Epoch++ // the cancellation increments the epoch
				load[p.Moving]--
				load[p.Owner]++
			}
			if !shouldMove(v.State, &b, e, p) {
				continue
			}
			to := minBy(up, func(n string) int { return load[n] })
			if to == "" || to == p.Owner {
				continue
			}
			load[p.Owner]--
			load[to]++
			m.To = to
			moves = append(moves, m)
		}
	}
	return moves, cancels
}

// shouldMove reports whether a shard's owner is draining or removed and the shard can be moved. A durable shard whose
// data is lost cannot be moved, and is left for an administrator to resolve.
func shouldMove(s *catalog.State, b *brokers, e *catalog.Entry, p catalog.ShardPlace) bool {
	if b.has(p.Owner) {
		return false
	}
	if e.Spec.Durability == catalog.Memory {
		return true
	}
	owner, known := s.Broker(p.Owner)
	return known && owner.Instance == p.Instance
}
