package stream

import (
	"cmp"
	"maps"
	"slices"
)

// maxProducers limits the producers that number their batches. A further one evicts the least recently active one.
const maxProducers = 4096

// The memory of a producerTable's entries, including the spare capacity of their maps and slices.
const (
	producerBytes       = 96
	recordProducerBytes = 160
	tombstoneBytes      = 10
)

// producerTable is the stored state of a shard's idempotent producers. It is equal on all replicas.
type producerTable struct {
	byID        map[uint64]*producer
	windowBytes int64           // capacity of the windows in byID
	records     recordProducers // nil until the first batch with a record sequence

	// expires is set by the first producerCutoff. From then on, an eviction from byID leaves a tombstone, and only cutoffs
	// remove entries from records.
	expires bool
	// tombstones has the IDs of evicted producers, oldest first. Without them, a retry of sequence 0 would be stored again.
	tombstones     []uint64
	firstTombstone uint64 // number of tombstones that have been removed
}

func (t *producerTable) bytes() int64 {
	return int64(len(t.byID))*producerBytes + t.windowBytes + t.guardBytes()
}

// guardBytes returns the size of the entries without which a retry would be stored again instead of being rejected.
func (t *producerTable) guardBytes() int64 {
	return int64(len(t.records))*recordProducerBytes + int64(len(t.tombstones))*tombstoneBytes
}

func (t *producerTable) nextTombstone() uint64 { return t.firstTombstone + uint64(len(t.tombstones)) }

// record adds a batch. It is idempotent, because recovery can report a batch twice.
func (t *producerTable) record(id, sequence uint64, b batchInfo) {
	p := t.byID[id]
	if p == nil {
		if len(t.byID) >= maxProducers {
			t.evict(t.leastRecent())
		}
		p = &producer{next: sequence}
		t.byID[id] = p
	}
	if sequence < p.next {
		return
	}
	if sequence > p.next { // the batches before this sequence number are no longer in the log, so restart the window
		p.window, p.n = p.window[:0], 0
	}
	before := cap(p.window)
	p.push(b)
	p.next = sequence + 1
	t.windowBytes += int64(cap(p.window) - before)
}

// recordNumbered is like record, for a batch with a record sequence.
func (t *producerTable) recordNumbered(id, sequence uint64, b batchInfo) {
	if t.records == nil {
		t.records = make(recordProducers)
	}
	if !t.expires {
		t.records.add(id, sequence, b)
		return
	}
	p := t.records[id]
	p.add(sequence, b)
	t.records[id] = p
}

func (t *producerTable) leastRecent() (victim uint64) {
	oldest := ^uint64(0)
	for id, p := range t.byID {
		if p.last.offset < oldest || p.last.offset == oldest && id > victim { // an imported table can have ties
			oldest, victim = p.last.offset, id
		}
	}
	return victim
}

// byActivity returns the keys of byID, least recently active first.
func (t *producerTable) byActivity() []uint64 {
	return slices.SortedFunc(maps.Keys(t.byID), func(a, b uint64) int {
		return cmp.Or(cmp.Compare(t.byID[a].last.offset, t.byID[b].last.offset), cmp.Compare(a, b))
	})
}

func (t *producerTable) evict(id uint64) {
	t.windowBytes -= int64(cap(t.byID[id].window))
	delete(t.byID, id)
	if t.expires {
		t.tombstones = append(t.tombstones, id)
	}
}

// producerCutoff is the command that shrinks a producerTable. Each of the first three fields is an offset, and applies
// to the producers whose last batch is below it.
type producerCutoff struct {
	Windows    uint64 // only the last batch is remembered
	Producers  uint64 // producers that number their batches are evicted
	Records    uint64 // producers with record sequences are forgotten
	Tombstones uint64 // the tombstones with lower numbers are removed
}

// cut applies c. It copies the maps and slices that shrink, because they would not release their memory.
func (t *producerTable) cut(c producerCutoff) {
	t.expires = true
	if end := min(c.Tombstones, t.nextTombstone()); end > t.firstTombstone {
		t.tombstones, t.firstTombstone = append([]uint64(nil), t.tombstones[end-t.firstTombstone:]...), end
	}
	for _, p := range t.byID {
		if p.last.offset < c.Windows {
			t.windowBytes -= int64(cap(p.window))
			p.window, p.n = nil, 1
		}
	}
	if c.Producers > 0 {
		for _, id := range t.byActivity() {
			if t.byID[id].last.offset < c.Producers {
				t.evict(id)
			}
		}
		t.byID = maps.Collect(maps.All(t.byID))
	}
	if c.Records > 0 {
		maps.DeleteFunc(t.records, func(_ uint64, p recordProducer) bool { return p.latest[0].offset < c.Records })
		t.records = maps.Collect(maps.All(t.records))
	}
}
