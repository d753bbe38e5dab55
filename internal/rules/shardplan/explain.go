package shardplan

import "felix.dev/felix/broker/wire"

// Explain returns the facts that the layout lacks for records with the given metadata in a shard.
func (l Layout) Explain(shard uint32, meta wire.Metadata) Placement {
	known := l.Placement()
	if known.Unbounded() && known.Mixed() || l.LatestShards() == 1 {
		return 0
	}
	// Refute hashes with the whole batch first, so that one key's chance match does not record the wrong hash.
	p, covered := known, known.Unbounded()
	for i := range keyHashes {
		if h := &keyHashes[i]; p&h.refuted == 0 {
			for key := range meta.Keys() {
				p |= l.mismatch(h, shard, key)
			}
			covered = covered || p&h.refuted == 0 && p&h.used == h.used
		}
	}
	if !covered {
		for key := range meta.Keys() {
			p |= l.cover(p, shard, key)
		}
	}
	return p &^ known
}

// mismatch returns the facts that follow for a hash from a key in a shard.
func (l Layout) mismatch(h *keyHash, shard uint32, key []byte) (p Placement) {
	for count := range l.counts() {
		if h.shardOf(key, count, l.Routing) == shard {
			return p
		}
		p = h.inexact
	}
	return h.inexact | h.refuted
}

// cover returns the fact that makes a key's subscribers open a shard, or 0 if p already does.
func (l Layout) cover(p Placement, shard uint32, key []byte) Placement {
	selects := func(h *keyHash) bool { return l.mismatch(h, shard, key)&h.refuted == 0 }
	for i := range keyHashes {
		if h := &keyHashes[i]; p&h.used == h.used && selects(h) {
			return 0
		}
	}
	best := Anywhere
	for i := range keyHashes {
		if h := &keyHashes[i]; selects(h) {
			if p&h.refuted == 0 {
				return h.used
			}
			best = min(best, h.used)
		}
	}
	return best
}

// ExplainStored returns the advisory facts that follow from a stored record.
func (l Layout) ExplainStored(shard uint32, offset uint64, r *wire.Attributes) (p Placement) {
	if before := l.History.Before(shard, offset, r.TimeMicros); len(before) < len(l.History) {
		l.Shards, l.History = l.History[len(before)].From, before
	}
	for i := 0; r.Keyed && i < len(keyHashes); i++ {
		p |= l.mismatch(&keyHashes[i], shard, r.Key)
	}
	return p
}

// MayHold reports whether a shard can have a key, given the results of ExplainStored for all of its records.
func (l Layout) MayHold(shard uint32, stored Placement, key []byte) bool {
	for i := range keyHashes {
		if h := &keyHashes[i]; stored&h.refuted == 0 && l.mismatch(h, shard, key)&h.refuted != 0 {
			return false
		}
	}
	return true
}
