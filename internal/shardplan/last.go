package shardplan

import (
	"cmp"
	"slices"
	"sync"

	"felix.dev/felix/broker/wire"
)

// maxSearches limits the shards that LocateLast searches concurrently.
const maxSearches = 16

// Match is a record of the requested key. A Routed stream needs only its Offset.
type Match struct {
	Offset          uint64
	TimeMicros      int64
	HasProducerTime bool
}

// FindLast returns a shard's last n matching records in ascending order, and may add newer ones. It also returns the
// shard's end at the time of the search. It must be safe for concurrent use.
type FindLast func(shard, n uint32) (matches []Match, end uint64, err error)

// LocateLast makes a request for the last records of one key count across the shards, instead of in each shard.
// It does nothing for other requests. Call it before Open.
func (r *Reader) LocateLast(find FindLast) error {
	switch n := uint32(r.request.Start.Last()); {
	case n == 0 || len(r.request.Positions) > 0 || len(r.keys) != 1:
	case len(r.layout.History) == 0: // no key has moved, so a search would only read the records twice
	case !r.narrow():
		return r.locateLastByRank(n, find)
	case len(r.chains[0]) > 1:
		return r.locateLastInChain(n, find)
	}
	return nil
}

func (r *Reader) locateLastInChain(missing uint32, find FindLast) (err error) {
	found := map[uint32][]Match{}
	for _, part := range slices.Backward(r.chains[0]) {
		matches, visited := found[part.Shard]
		if missing == 0 {
			if !visited {
				found[part.Shard] = nil
				r.locate(part.Shard, startAt(part.End))
			}
			continue
		}
		if !visited {
			if matches, _, err = find(part.Shard, missing); err != nil {
				return err
			}
			found[part.Shard] = matches
		}
		start := part.Start
		for _, m := range slices.Backward(matches) {
			if missing > 0 && part.Start <= m.Offset && m.Offset < part.End {
				start, missing = m.Offset, missing-1
			}
		}
		r.locate(part.Shard, startAt(start))
	}
	return nil
}

// rankedMatch is a match and its place in a merge.
type rankedMatch struct {
	rank   wire.Rank
	micros int64
	shard  uint32
	offset uint64
}

func (a rankedMatch) compare(b rankedMatch) int {
	return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.micros, b.micros))
}

// recency returns the rank by which a match is selected. Routing lowers it only for a late write to the key's previous
// shard. Otherwise one old record with another hash would outrank all later ones.
func (r *Reader) recency(shard uint32, m Match) wire.Rank {
	l, key := r.layout, r.keys[0]
	rank := l.History.RankAt(shard, m.Offset, m.TimeMicros)
	if rank != 0 && rank != wire.LastRank(rank.Shards()) && wire.ShardOf(key, true, rank.Shards(), l.Routing) != shard {
		rank, _ = l.History.Rank(l.Routing, shard, m.Offset, &wire.Attributes{Key: key, TimeMicros: m.TimeMicros, HasProducerTime: m.HasProducerTime})
	}
	return rank
}

// locateLastByRank selects the n most recent records. Append times decide between equal ranks.
func (r *Reader) locateLastByRank(n uint32, find FindLast) error {
	var last []rankedMatch
	for first := uint32(0); first < r.layout.Shards; first += maxSearches {
		for _, s := range searchShards(first, min(first+maxSearches, r.layout.Shards), n, find) {
			if s.err != nil {
				return s.err
			}
			var previous rankedMatch
			for _, m := range s.matches {
				previous = rankedMatch{max(r.recency(s.shard, m), previous.rank), max(m.TimeMicros, previous.micros), s.shard, m.Offset}
				last, s.end = append(last, previous), max(s.end, m.Offset+1)
			}
			r.locate(s.shard, startAt(s.end))
		}
		slices.SortStableFunc(last, rankedMatch.compare)
		last = last[max(len(last)-int(n), 0):]
	}
	for _, m := range slices.Backward(last) {
		r.locate(m.shard, startAt(m.offset))
	}
	return nil
}

// search is the result of a FindLast.
type search struct {
	shard   uint32
	matches []Match
	end     uint64
	err     error
}

// searchShards searches the shards in [from, to) concurrently.
func searchShards(from, to, n uint32, find FindLast) []search {
	searches := make([]search, to-from)
	var tasks sync.WaitGroup
	for i := range to - from {
		s := &searches[i]
		s.shard = from + i
		tasks.Go(func() { s.matches, s.end, s.err = find(s.shard, n) })
	}
	tasks.Wait()
	return searches
}
