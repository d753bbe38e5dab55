package metrics

import "maps"

// OtherStreams is the stream label shared by all streams without their own series. It cannot collide with a stream's
// name, which always contains slashes.
const OtherStreams = "(other)"

// streamLabels decides which streams have their own series and keeps the exported counters monotonic. A label's counter
// is the sum of the increases of its streams between scrapes, while they had that label. It is not safe for concurrent
// use.
type streamBook struct {
	max  int
	last map[string]counted // each stream's counters at the previous scrape
	own  map[string]counted // exported counters of streams with their own series
	rest counted            // exported counters of OtherStreams

	restUsed bool // once exported, OtherStreams appears in every later scrape
}

// streamCounters are the counters of one stream or label.
type counted struct{ records, dropped uint64 }

func newStreamBook(limit int) *streamBook {
	return &streamBook{max: limit, last: map[string]counted{}, own: map[string]counted{}}
}

// streamSeries are the values to export under one stream label.
type streamSeries struct {
	counted
	logBytes, tailBytes int64
	subscriptions       int
	lagSum, lagMax      uint64
}

// scrape returns the series to export, by label. A stream keeps its own series until it is deleted. The slot then
// passes to the next stream without one.
func (b *streamBook) scrape(streams []StreamState) map[string]*streamSeries {
	seen := make(map[string]counted, len(streams))
	for _, s := range streams {
		seen[s.Stream] = counted{records: s.Records, dropped: s.DroppedRecords}
	}
	maps.DeleteFunc(b.own, func(name string, _ counted) bool { _, ok := seen[name]; return !ok })

	out := make(map[string]*streamSeries, min(len(streams), b.max)+1)
	for _, s := range streams {
		now, before := seen[s.Stream], b.last[s.Stream]
		gained := counted{
			records: growth(before.records, now.records),
			dropped: growth(before.dropped, now.dropped),
		}
		label := b.label(s.Stream)
		series := out[label]
		if series == nil {
			series = &streamSeries{}
			out[label] = series
		}
		series.logBytes += s.LogBytes
		series.tailBytes += s.TailBytes
		if label == OtherStreams {
			b.rest = b.rest.plus(gained)
			b.restUsed = true
			continue
		}
		b.own[label] = b.own[label].plus(gained)
		series.counted = b.own[label]
	}
	if b.restUsed {
		if out[OtherStreams] == nil {
			out[OtherStreams] = &streamSeries{}
		}
		out[OtherStreams].counted = b.rest
	}
	b.last = seen
	return out
}

// label returns a stream's label, and assigns it its own series if a slot is free.
func (b *streamBook) label(stream string) string {
	if _, ok := b.own[stream]; ok {
		return stream
	}
	if len(b.own) >= b.max {
		return OtherStreams
	}
	b.own[stream] = counted{}
	return stream
}

// growth returns a counter's increase. A lower value means that the counter was reset to zero.
func growth(before, now uint64) uint64 {
	if now < before {
		return now
	}
	return now - before
}

func (c counted) plus(d counted) counted {
	return counted{records: c.records + d.records, dropped: c.dropped + d.dropped}
}
