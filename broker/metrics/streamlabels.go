package metrics

import "maps"

// OtherStreams is the stream label shared by all streams without their own series. It cannot collide with a stream's
// name, which always contains slashes.
const OtherStreams = "(other)"

// streamLabels decides which streams have their own series and keeps the exported counters monotonic. A label's counter
// is the sum of the increases of its streams between scrapes, while they had that label. It is not safe for concurrent
// use.
type streamLabels struct {
	max    int
	last   map[string]streamCounters // each stream's counters at the previous scrape
	own    map[string]streamCounters // exported counters of streams with their own series
	shared streamCounters            // exported counters of OtherStreams

	sharedUsed bool // once exported, OtherStreams appears in every later scrape
}

// streamCounters are the counters of one stream or label.
type streamCounters struct{ records, dropped uint64 }

func newStreamLabels(limit int) *streamLabels {
	return &streamLabels{max: limit, last: map[string]streamCounters{}, own: map[string]streamCounters{}}
}

// streamSeries are the values to export under one stream label.
type streamSeries struct {
	streamCounters
	logBytes, tailBytes int64
	subscriptions       int
	lagSum, lagMax      uint64
}

// scrape returns the series to export, by label. A stream keeps its own series until it is deleted. The slot then
// passes to the next stream without one.
func (b *streamLabels) scrape(streams []StreamState) map[string]*streamSeries {
	seen := make(map[string]streamCounters, len(streams))
	for _, s := range streams {
		seen[s.Stream] = streamCounters{records: s.Records, dropped: s.DroppedRecords}
	}
	maps.DeleteFunc(b.own, func(name string, _ streamCounters) bool { _, ok := seen[name]; return !ok })

	out := make(map[string]*streamSeries, min(len(streams), b.max)+1)
	for _, s := range streams {
		now, before := seen[s.Stream], b.last[s.Stream]
		gained := streamCounters{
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
			b.shared = b.shared.plus(gained)
			b.sharedUsed = true
			continue
		}
		b.own[label] = b.own[label].plus(gained)
		series.streamCounters = b.own[label]
	}
	if b.sharedUsed {
		if out[OtherStreams] == nil {
			out[OtherStreams] = &streamSeries{}
		}
		out[OtherStreams].streamCounters = b.shared
	}
	b.last = seen
	return out
}

// label returns a stream's label, and assigns it its own series if a slot is free.
func (b *streamLabels) label(stream string) string {
	if _, ok := b.own[stream]; ok {
		return stream
	}
	if len(b.own) >= b.max {
		return OtherStreams
	}
	b.own[stream] = streamCounters{}
	return stream
}

// growth returns a counter's increase. A lower value means that the counter was reset to zero.
func growth(before, now uint64) uint64 {
	if now < before {
		return now
	}
	return now - before
}

func (c streamCounters) plus(d streamCounters) streamCounters {
	return streamCounters{records: c.records + d.records, dropped: c.dropped + d.dropped}
}
