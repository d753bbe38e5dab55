package metrics

import (
	"maps"
	"slices"
)

// OtherStreams is the stream label shared by all streams without their own series. It cannot collide with a stream's
// name, which always contains slashes.
const OtherStreams = "(other)"

// streamLabels remembers the last state of each stream, decides which streams have their own series, and keeps the exported
// counters monotonic. It adds each stream's increase since its previous state to the counters of the stream's current
// label. A stream keeps its own series until the stream is deleted, which frees the slot for another stream. It is not
// safe for concurrent use.
type streamLabels struct {
	max      int
	previous map[string]StreamState
	listed   map[string]bool // the streams of the last call of scrape

	ownSeries   map[string]*streamSeries // of streams with their own series
	otherSeries streamSeries             // of OtherStreams
	// otherSeriesUsed is set if OtherStreams was ever exported. Every later scrape then includes it.
	otherSeriesUsed bool

	problems map[Problem]int // over all streams
}

type streamCounters struct{ records, dropped, keyless uint64 }

func newStreamLabels(limit int) *streamLabels {
	return &streamLabels{max: limit, previous: map[string]StreamState{}, ownSeries: map[string]*streamSeries{}, problems: map[Problem]int{}}
}

// streamSeries are the values to export under one stream label.
type streamSeries struct {
	streamCounters
	logBytes, tailBytes int64
	subscriptions       int
	lagSum, lagMax      uint64

	expandedBytes, uncompactedBytes int64
}

// scrape returns the series to export, by label. listed replaces the streams of the previous call. The streams that were
// passed to update remain.
func (b *streamLabels) scrape(listed []StreamState) map[string]*streamSeries {
	names := make(map[string]bool, len(listed))
	for i := range listed {
		names[listed[i].Stream] = true
	}
	for name := range b.listed {
		if !names[name] {
			b.remove(name)
		}
	}
	for i := range listed {
		b.update(&listed[i])
	}
	b.fillSlots()
	b.listed = names

	out := make(map[string]*streamSeries, len(b.ownSeries)+1)
	for name, series := range b.ownSeries {
		out[name] = new(*series)
	}
	b.otherSeriesUsed = b.otherSeriesUsed || len(b.previous) > len(b.ownSeries) || b.otherSeries != streamSeries{}
	if b.otherSeriesUsed {
		out[OtherStreams] = new(b.otherSeries)
	}
	return out
}

// update stores the state of a stream.
func (b *streamLabels) update(s *StreamState) {
	before := b.previous[s.Stream]
	before.Stream = s.Stream
	b.addGauges(&before, -1)
	if b.ownSeries[s.Stream] == nil && len(b.ownSeries) < b.max {
		b.ownSeries[s.Stream] = &streamSeries{}
	}
	b.addGauges(s, 1)
	series := b.seriesOf(s.Stream)
	series.streamCounters = series.plus(streamCounters{
		records: counterIncrease(before.Records, s.Records),
		dropped: counterIncrease(before.DroppedRecords, s.DroppedRecords),
		keyless: counterIncrease(before.KeylessRecords, s.KeylessRecords),
	})
	b.previous[s.Stream] = *s
	delete(b.listed, s.Stream)
}

func (b *streamLabels) remove(name string) {
	if before, known := b.previous[name]; known {
		b.addGauges(&before, -1)
		delete(b.previous, name)
		delete(b.ownSeries, name)
	}
}

// fillSlots gives the slots of deleted streams to streams that have not changed since.
func (b *streamLabels) fillSlots() {
	if len(b.ownSeries) == min(b.max, len(b.previous)) {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(b.previous)) {
		if len(b.ownSeries) < b.max && b.ownSeries[name] == nil {
			b.update(new(b.previous[name]))
		}
	}
}

func (b *streamLabels) seriesOf(stream string) *streamSeries {
	if own := b.ownSeries[stream]; own != nil {
		return own
	}
	return &b.otherSeries
}

// addGauges adds a stream's sizes and problems if sign is 1, and removes them if sign is -1.
func (b *streamLabels) addGauges(s *StreamState, sign int64) {
	series := b.seriesOf(s.Stream)
	series.logBytes += sign * s.LogBytes
	series.expandedBytes += sign * s.ExpandedBytes
	series.uncompactedBytes += sign * s.UncompactedBytes
	series.tailBytes += sign * s.TailBytes
	for _, p := range s.Problems {
		b.problems[p] += int(sign)
	}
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
