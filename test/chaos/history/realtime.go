package history

import (
	"cmp"
	"slices"
)

// interval is an operation with a position in a log, which lasted from call to done.
type interval struct {
	// position is 2*offset+1 for a record, and 2*offset for a subscription that starts at that record.
	at         uint64
	call, done int64
	what       string
	reader     bool
}

func (i interval) offset() uint64 { return i.at / 2 }

// checkRealTime reports operations that completed before another began, yet follow it in the log. An append completes
// at its acknowledgement or its first delivery, whichever is earlier.
func checkRealTime(h History, f *findings) {
	for shard, ops := range intervals(h) {
		// Scan backwards, tracking the earliest completion among the operations later in the log.
		slices.SortFunc(ops, func(a, b interval) int { return cmp.Compare(b.at, a.at) })
		first := interval{done: Never}
		for i := 0; i < len(ops); {
			j := i
			for ; j < len(ops) && ops[j].at == ops[i].at; j++ {
				if ops[j].call > first.done {
					f.add(Reordered, shard, "%s began after %s was over, and stands in front of it: offset %d before %d",
						ops[j].what, first.what, ops[j].offset(), first.offset())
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

// shardOffset is an offset in a shard.
type spot struct {
	shard  Shard
	offset uint64
}

// intervals returns each shard's appends and subscriptions at the latest offset.
func intervals(h History) map[Shard][]interval {
	seen := firstSeen(h)
	found := found(h)
	all := map[Shard][]interval{}
	for _, p := range h.Publishes {
		source, known := h.Sources[p.ID.Source]
		if !known || source.Repeats {
			continue
		}
		offset, done := p.Offset, p.Return
		if p.Outcome != Acked {
			at, there := found[p.ID]
			if !there {
				continue // the record was never observed
			}
			offset, done = at, Never
		}
		if at, given := seen[spot{source.Shard, offset}]; given {
			done = min(done, at)
		}
		all[source.Shard] = append(all[source.Shard], interval{at: 2*offset + 1, call: p.Call, done: done, what: p.ID.String()})
	}
	for i := range h.Readers {
		if r := &h.Readers[i]; r.Latest {
			all[r.Shard] = append(all[r.Shard], interval{at: 2 * r.Start, call: r.Call, done: r.Return, what: "reader " + r.Name, reader: true})
		}
	}
	return all
}

// firstSeen returns the time of each offset's first delivery.
func firstSeen(h History) map[spot]int64 {
	seen := map[spot]int64{}
	for i := range h.Readers {
		r := &h.Readers[i]
		for _, d := range r.Deliveries {
			k := spot{r.Shard, d.Offset}
			if before, known := seen[k]; !known || d.At < before {
				seen[k] = d.At
			}
		}
	}
	return seen
}

// observedOffsets returns the offset of each record that was delivered or is in a final log.
func found(h History) map[ID]uint64 {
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
