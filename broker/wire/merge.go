package wire

import "slices"

// Merge decides the order in which to deliver the stored records of several shards, so that a key's older records come
// first. Call Next, and deliver that shard's records until Admit rejects one or you call Finish. If no shards were
// added, it selects each shard once, in ascending order.
type Merge struct {
	history ShardHistory
	routing Routing
	heads   []mergeHead // the unfinished shards, in order; Next selects the first
}

// mergeHead has the rank of a shard's next record, or 0 if it is unknown.
type mergeHead struct {
	rank  Rank
	shard uint32
}

func (a mergeHead) before(b mergeHead) bool {
	return a.rank < b.rank || a.rank == b.rank && a.shard < b.shard
}

// NewMerge returns a merge of the shards below the given count.
func NewMerge(history ShardHistory, routing Routing, shards uint32) *Merge {
	m := &Merge{routing: routing}
	if history.Valid(history.Latest()) {
		m.history = history
	}
	for shard := range shards {
		m.heads = append(m.heads, mergeHead{shard: shard})
	}
	return m
}

// Next returns the shard to read, or false if all are finished.
func (m *Merge) Next() (shard uint32, ok bool) {
	if len(m.heads) == 0 {
		return 0, false
	}
	return m.heads[0].shard, true
}

// Finish removes the selected shard.
func (m *Merge) Finish() { m.heads = m.heads[1:] }

// Rank returns the value that Admit needs for a record of the selected shard.
func (m *Merge) Rank(offset uint64, r *Attributes) Rank {
	shard := m.heads[0].shard
	if h := m.history.Before(shard, offset, r.TimeMicros); len(h) > 0 && shard >= h[len(h)-1].From {
		return LastRank(h.Latest()) // no key has left this shard yet, so clocks need not decide
	}
	rank, _ := m.history.Rank(m.routing, shard, offset, r)
	return rank
}

// Admit reports whether the selected shard's next record is due. Otherwise Next selects another shard.
func (m *Merge) Admit(rank Rank) bool {
	head, rest := mergeHead{rank, m.heads[0].shard}, m.heads[1:]
	earlier := slices.IndexFunc(rest, head.before)
	if earlier < 0 {
		earlier = len(rest)
	}
	copy(m.heads, rest[:earlier])
	m.heads[earlier] = head
	return earlier == 0
}
