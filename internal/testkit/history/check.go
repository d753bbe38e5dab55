package history

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Check runs all checks on h and returns the first 64 violations.
func Check(h History) []Violation {
	f := &violationList{}
	for _, b := range splitByShard(h, f) {
		b.check(f)
	}
	checkReaders(h, f)
	checkRealTime(h, f)
	checkLinearizability(h, f, linearizabilityTimeout)
	return f.list
}

// linearizabilityTimeout limits the linearizability check of one shard. A timeout is reported as NotChecked.
const linearizabilityTimeout = time.Minute

// observation is the offset at which a publisher, subscriber or final read saw a record.
type observation struct {
	offset   uint64
	observer string
}

type shardHistory struct {
	shard Shard
	// recordAt maps each offset to its record, and observations maps each record to the offsets at which it was seen.
	recordAt      map[uint64]ID
	firstObserver map[uint64]string // name of the client that first saw each offset, for reports
	observations  map[ID][]observation
	// publishes is keyed by record ID, and sources by source number.
	publishes map[ID]*Publish
	sources   map[uint32]Source
	finals    []Final
}

// splitByShard groups a history by shard. It reports publishes from unknown sources as violations.
func splitByShard(h History, f *violationList) []*shardHistory {
	all := map[Shard]*shardHistory{}
	of := func(s Shard) *shardHistory {
		b := all[s]
		if b == nil {
			b = &shardHistory{
				shard: s, recordAt: map[uint64]ID{}, firstObserver: map[uint64]string{}, observations: map[ID][]observation{},
				publishes: map[ID]*Publish{}, sources: map[uint32]Source{},
			}
			all[s] = b
		}
		return b
	}
	for n, s := range h.Sources {
		of(s.Shard).sources[n] = s
	}
	for i := range h.Publishes {
		p := &h.Publishes[i]
		s, known := h.Sources[p.ID.Source]
		if !known {
			f.add(Foreign, Shard{}, "%s was published, and nobody knows the source", p.ID)
			continue
		}
		of(s.Shard).publishes[p.ID] = p
	}
	for i := range h.Publishes {
		if p := &h.Publishes[i]; p.Outcome == Acked {
			of(h.Sources[p.ID.Source].Shard).observe(f, p.Offset, p.ID, "an acknowledgement")
		}
	}
	for i := range h.Readers {
		r := &h.Readers[i]
		b := of(r.Shard)
		for _, d := range r.Deliveries {
			b.observe(f, d.Offset, d.ID, "reader "+r.Name)
		}
	}
	for _, final := range h.Finals {
		b := of(final.Shard)
		b.finals = append(b.finals, final)
		for _, o := range slices.Sorted(maps.Keys(final.Records)) {
			b.observe(f, o, final.Records[o], "the final log of "+final.Via)
		}
	}
	shards := slices.SortedFunc(maps.Keys(all), compareShards)
	sorted := make([]*shardHistory, len(shards))
	for i, s := range shards {
		sorted[i] = all[s]
	}
	return sorted
}

// observe records that a client saw a record at an offset. It reports Split if another record was seen there before.
func (b *shardHistory) observe(f *violationList, offset uint64, id ID, observer string) {
	before, taken := b.recordAt[offset]
	switch {
	case !taken:
		b.recordAt[offset], b.firstObserver[offset] = id, observer
		b.observations[id] = append(b.observations[id], observation{offset, observer})
	case before != id:
		f.add(Split, b.shard, "offset %d holds %s, says %s; it holds %s, says %s", offset, id, observer, before, b.firstObserver[offset])
		b.observations[id] = append(b.observations[id], observation{offset, observer})
	}
}

func (b *shardHistory) check(f *violationList) {
	b.checkRecords(f)
	b.checkOrder(f)
	for _, final := range b.finals {
		b.checkFinal(f, final)
	}
}

// checkRecords verifies that each observed record was published and not rejected. A record must also have only one
// offset, unless its source allows duplicates.
func (b *shardHistory) checkRecords(f *violationList) {
	for _, o := range slices.Sorted(maps.Keys(b.recordAt)) {
		id := b.recordAt[o]
		p, published := b.publishes[id]
		switch {
		case !published:
			f.add(Foreign, b.shard, "%s is at offset %d, says %s, and was not published to this shard", id, o, b.firstObserver[o])
		case p.Outcome == Refused:
			f.add(Reappeared, b.shard, "%s was refused and is at offset %d, says %s", id, o, b.firstObserver[o])
		}
	}
	for id, observed := range b.observations {
		first := observed[0]
		for _, p := range observed[1:] {
			if p.offset != first.offset && !b.sources[id.Source].Repeats {
				f.add(Repeated, b.shard, "%s is at offset %d, says %s, and at %d, says %s", id, first.offset, first.observer, p.offset, p.observer)
			}
		}
	}
}

// checkOrder verifies that records are stored in publish order, for each source that does not allow reordering.
func (b *shardHistory) checkOrder(f *violationList) {
	last := map[uint32]ID{}
	for _, o := range slices.Sorted(maps.Keys(b.recordAt)) {
		id := b.recordAt[o]
		if s := b.sources[id.Source]; s.Repeats || s.Unordered {
			continue
		}
		if before := last[id.Source]; id.Number < before.Number {
			f.add(Reordered, b.shard, "%s is at offset %d, behind %s", id, o, before)
		}
		last[id.Source] = id
	}
}

// checkFinal verifies that a final log contains every acknowledged or delivered record that it should retain.
func (b *shardHistory) checkFinal(f *violationList, final Final) {
	if final.Forgets {
		return
	}
	for _, o := range slices.Sorted(maps.Keys(b.recordAt)) {
		if o < final.Oldest {
			continue
		}
		if _, ok := final.Records[o]; ok {
			continue // the final log has this offset, and observe has already compared the two records
		}
		id := b.recordAt[o]
		p := b.publishes[id]
		how := "was read"
		switch acked := p != nil && p.Outcome == Acked && p.Offset == o; {
		case acked:
			how = "was acknowledged"
		case o >= final.End:
			continue // the record was appended after the final read
		}
		f.add(Lost, b.shard, "%s %s at offset %d and is not in the final log of %s, which has [%d,%d)", id, how, o, final.Via, final.Oldest, final.End)
	}
}

// Tally summarizes a history for a test's log.
func Tally(h History) string {
	var acked, refused, unknown, delivered int
	for _, p := range h.Publishes {
		switch p.Outcome {
		case Acked:
			acked++
		case Refused:
			refused++
		case Unknown:
			unknown++
		}
	}
	for _, r := range h.Readers {
		delivered += len(r.Deliveries)
	}
	return fmt.Sprintf("%d published: %d acknowledged, %d refused, %d of unknown outcome; %d delivered to %d readers",
		len(h.Publishes), acked, refused, unknown, delivered, len(h.Readers))
}
