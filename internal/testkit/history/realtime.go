package history

import (
	"cmp"
	"slices"
)

// interval is an append or a subscribe, with its position in the log and its start and completion times.
type interval struct {
	// position orders the operations in the log. It is 2*offset+1 for the append of a record, and 2*offset for a
	// subscription that starts at that record, so that the subscription precedes the append.
	position    uint64
	call, done  int64
	name        string
	isSubscribe bool
}

func (i interval) offset() uint64 { return i.position / 2 }

// checkRealTime reports a violation if operation A completed before operation B began, but B precedes A in the log. An
// append completes at its acknowledgement or its first delivery, whichever is earlier.
func checkRealTime(h History, f *violationList) {
	for shard, ops := range intervals(h) {
		// Scan backwards, tracking the earliest completion among the operations later in the log.
		slices.SortFunc(ops, func(a, b interval) int { return cmp.Compare(b.position, a.position) })
		first := interval{done: Never}
		for i := 0; i < len(ops); {
			j := i
			for ; j < len(ops) && ops[j].position == ops[i].position; j++ {
				if ops[j].call > first.done {
					f.add(Reordered, shard, "%s began after %s was over, and stands in front of it: offset %d before %d",
						ops[j].name, first.name, ops[j].offset(), first.offset())
				}
			}
			for ; i < j; i++ {
				if ops[i].done < first.done {
					first = ops[i]
				}
			}
		}
	}
}

type shardOffset struct {
	shard  Shard
	offset uint64
}

// intervals returns each shard's observed appends and its subscriptions that started at the latest offset. It omits the
// appends of sources that allow duplicates.
func intervals(h History) map[Shard][]interval {
	seen := firstDeliveryTimes(h)
	offsets := observedOffsets(h)
	all := map[Shard][]interval{}
	for _, p := range h.Publishes {
		source, known := h.Sources[p.ID.Source]
		if !known || source.Repeats {
			continue
		}
		offset, done := p.Offset, p.Return
		if p.Outcome != Acked {
			at, ok := offsets[p.ID]
			if !ok {
				continue // the record was never observed
			}
			offset, done = at, Never
		}
		if at, given := seen[shardOffset{source.Shard, offset}]; given {
			done = min(done, at)
		}
		all[source.Shard] = append(all[source.Shard], interval{position: 2*offset + 1, call: p.Call, done: done, name: p.ID.String()})
	}
	for i := range h.Readers {
		if r := &h.Readers[i]; r.Latest {
			all[r.Shard] = append(all[r.Shard], interval{position: 2 * r.Start, call: r.Call, done: r.Return, name: "reader " + r.Name, isSubscribe: true})
		}
	}
	return all
}

func firstDeliveryTimes(h History) map[shardOffset]int64 {
	seen := map[shardOffset]int64{}
	for i := range h.Readers {
		r := &h.Readers[i]
		for _, d := range r.Deliveries {
			k := shardOffset{r.Shard, d.Offset}
			if before, known := seen[k]; !known || d.At < before {
				seen[k] = d.At
			}
		}
	}
	return seen
}

func observedOffsets(h History) map[ID]uint64 {
	at := map[ID]uint64{}
	for i := range h.Readers {
		for _, d := range h.Readers[i].Deliveries {
			at[d.ID] = d.Offset
		}
	}
	for _, final := range h.Finals {
		for o, id := range final.Records {
			at[id] = o
		}
	}
	return at
}
