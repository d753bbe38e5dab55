package metrics

import "maps"

// OtherStreams is the stream label shared by all streams without their own series. It cannot collide with a stream's
// name, which always contains slashes.
const OtherStreams = "(other)"

// streamLabels decides which streams have their own series, and keeps the exported counters monotonic. At each scrape,
// it adds each stream's increase since the previous scrape to the counters of the stream's current label. It is not
// safe for concurrent use.
type streamLabels struct {
	max         int
	previous    map[string]streamCounters // each stream's counters at the previous scrape
	ownSeries   map[string]streamCounters // exported counters of streams with their own series
	otherSeries streamCounters            // exported counters of OtherStreams

	otherSeriesUsed bool // whether OtherStreams was ever exported; if so, every later scrape includes it
}

type streamCounters struct{ records, dropped, keyless uint64 }

func newStreamLabels(limit int) *streamLabels {
	return &streamLabels{max: limit, previous: map[string]streamCounters{}, ownSeries: map[string]streamCounters{}}
}

// streamSeries are the values to export under one stream label.
type streamSeries struct {
	streamCounters
	logBytes, tailBytes int64
	subscriptions       int
	lagSum, lagMax      uint64

	expandedBytes, uncompactedBytes int64
}

// scrape returns the series to export, by label. A stream keeps its own series until the stream is deleted, which frees
// the slot for another stream.
func (b *streamLabels) scrape(streams []StreamState) map[string]*streamSeries {
	seen := make(map[string]streamCounters, len(streams))
	for _, s := range streams {
		seen[s.Stream] = streamCounters{records: s.Records, dropped: s.DroppedRecords, keyless: s.KeylessRecords}
	}
	maps.DeleteFunc(b.ownSeries, func(name string, _ streamCounters) bool { _, ok := seen[name]; return !ok })

	out := make(map[string]*streamSeries, min(len(streams), b.max)+1)
	for _, s := range streams {
		now, before := seen[s.Stream], b.previous[s.Stream]
		gained := streamCounters{
			records: counterIncrease(before.records, now.records),
			dropped: counterIncrease(before.dropped, now.dropped),
			keyless: counterIncrease(before.keyless, now.keyless),
		}
		label := b.assignLabel(s.Stream)
		series := out[label]
		if series == nil {
			series = &streamSeries{}
			out[label] = series
		}
		series.logBytes += s.LogBytes
		series.expandedBytes += s.ExpandedBytes
		series.uncompactedBytes += s.UncompactedBytes
		series.tailBytes += s.TailBytes
		if label == OtherStreams {
			b.otherSeries = b.otherSeries.plus(gained)
			b.otherSeriesUsed = true
			continue
		}
		b.ownSeries[label] = b.ownSeries[label].plus(gained)
		series.streamCounters = b.ownSeries[label]
	}
	if b.otherSeriesUsed {
		if out[OtherStreams] == nil {
			out[OtherStreams] = &streamSeries{}
		}
		out[OtherStreams].streamCounters = b.otherSeries
	}
	b.previous = seen
	return out
}

// assignLabel returns a stream's label. A stream gets its own label if fewer than b.max streams have one.
func (b *streamLabels) assignLabel(stream string) string {
	if _, ok := b.ownSeries[stream]; ok {
		return stream
	}
	if len(b.ownSeries) >= b.max {
		return OtherStreams
	}
	b.ownSeries[stream] = streamCounters{}
	return stream
}

// counterIncrease returns a counter's increase. A lower value means that the counter was reset to zero.
func counterIncrease(before, now uint64) uint64 {
	if now < before {
		return now
	}
	return now - before
}

func (c streamCounters) plus(d streamCounters) streamCounters {
	return streamCounters{records: c.records + d.records, dropped: c.dropped + d.dropped, keyless: c.keyless + d.keyless}
}
