package shardplan

import (
	"slices"

	"felix.dev/felix/broker/wire"
)

// replacedBytes estimates the memory that a Survey needs for a replaced record, including spare capacity.
const replacedBytes = 16

// Survey compares the stored records of several shards before a reader delivers any of them.
//
// Compaction and rounds work within one shard, so a key that has moved leaves its last value in its former shard. A reader
// that goes by Limit delivers that value first, and the newer value or the tombstone much later. A survey identifies such
// records in advance. It also gives a reader that resumes the ranks of the records that its predecessor has delivered.
//
// The zero value is empty. Add and Finish are not safe for concurrent use. After Finish, a survey does not change.
type Survey struct {
	keys          map[keyID]newestRecord
	shards        []surveyedShard
	replacedCount int
	contested     bool
}

type surveyedShard struct {
	next     uint64   // the offset after the last record that was added
	replaced []uint64 // the offsets of records that a newer one has replaced; sorted by Finish
}

// Add compares a record with the others of its key. The records of a shard must arrive in order, and repeated ones are
// ignored. l must include the record's epoch.
func (s *Survey) Add(l *Layout, shard uint32, offset uint64, r *wire.Attributes) {
	for len(s.shards) <= int(shard) {
		s.shards = append(s.shards, surveyedShard{})
	}
	if !r.Keyed || offset < s.shards[shard].next {
		return
	}
	s.shards[shard].next = offset + 1
	id, added := idOf(r.Key), newestRecord{ticketOf(l, shard, offset, r).rank, offset, shard}
	old, seen := s.keys[id]
	if !seen {
		if s.keys == nil {
			s.keys = map[keyID]newestRecord{}
		}
		s.keys[id] = added
		return
	}
	if old.shard != shard && !l.separatedBySeal(old.rank, added.rank) {
		s.contested = true
	}
	loser := added
	if winner, replaces := added.after(old); replaces {
		s.keys[id], loser = winner, old
	}
	s.shards[loser.shard].replaced = append(s.shards[loser.shard].replaced, loser.offset)
	s.replacedCount++
}

// separatedBySeal reports whether Limit alone delivers two records with these ranks in order.
func (l *Layout) separatedBySeal(a, b wire.Rank) bool {
	first, last := int(min(a, b)>>timeBits), int(max(a, b)>>timeBits)
	return l.HasTails() && slices.ContainsFunc(l.History[first:last], func(a wire.ShardAddition) bool { return a.Sealed })
}

// Finish ends the survey. Without keepRanks, it frees the memory that only Newest.Surveyed needs.
func (s *Survey) Finish(keepRanks bool) {
	for i := range s.shards {
		slices.Sort(s.shards[i].replaced)
	}
	if !keepRanks {
		s.keys = nil
	}
}

// Replaced reports whether the survey has found a newer record of the key at an offset. It requires Finish.
func (s *Survey) Replaced(shard uint32, offset uint64) bool {
	if int(shard) >= len(s.shards) {
		return false
	}
	_, found := slices.BinarySearch(s.shards[shard].replaced, offset)
	return found
}

// Contested reports whether a key has records that a reader without ranks can have delivered in the wrong order.
func (s *Survey) Contested() bool { return s.contested }

// Bytes estimates the memory of s.
func (s *Survey) Bytes() int64 {
	return int64(len(s.keys))*newestKeyBytes + int64(s.replacedCount)*replacedBytes
}
