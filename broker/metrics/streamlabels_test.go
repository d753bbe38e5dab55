package metrics

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func records(series map[string]*streamSeries) map[string]uint64 {
	out := make(map[string]uint64, len(series))
	for label, s := range series {
		out[label] = s.records
	}
	return out
}

func stateOf(name string, n uint64) StreamState {
	return StreamState{Stream: name, Records: n, LogBytes: 1}
}

func TestStreamLabels(t *testing.T) {
	b := newStreamLabels(2)
	for i, step := range []struct {
		name    string
		streams []StreamState
		want    map[string]uint64
	}{
		{"first come", []StreamState{stateOf("a", 5), stateOf("b", 7)}, map[string]uint64{"a": 5, "b": 7}},
		{"no place left", []StreamState{stateOf("a", 6), stateOf("b", 7), stateOf("c", 3), stateOf("d", 4)}, map[string]uint64{"a": 6, "b": 7, "(other)": 7}},
		{"the order does not matter", []StreamState{stateOf("d", 5), stateOf("c", 3), stateOf("b", 7), stateOf("a", 6)}, map[string]uint64{"a": 6, "b": 7, "(other)": 8}},
		{"a place becomes free: c moves in with what it gains", []StreamState{stateOf("a", 6), stateOf("c", 13), stateOf("d", 5)}, map[string]uint64{"a": 6, "c": 10, "(other)": 8}},
		{"counters started again", []StreamState{stateOf("a", 1), stateOf("c", 13), stateOf("d", 2)}, map[string]uint64{"a": 7, "c": 10, "(other)": 10}},
		{"the others are gone, their sum stays", []StreamState{stateOf("a", 1), stateOf("c", 13)}, map[string]uint64{"a": 7, "c": 10, "(other)": 10}},
		{"a name that returns starts a new counter", []StreamState{stateOf("a", 1), stateOf("e", 1)}, map[string]uint64{"a": 7, "e": 1, "(other)": 10}},
	} {
		got := records(b.scrape(step.streams))
		if diff := cmp.Diff(got, step.want); diff != "" {
			t.Fatalf("step %d, %s (-got +want):\n%s", i, step.name, diff)
		}
	}
}

func TestStreamLabelsAggregateOverflow(t *testing.T) {
	b := newStreamLabels(1)
	var streams []StreamState
	for i := range 500 {
		streams = append(streams, stateOf(fmt.Sprint(i), 1))
	}
	got := b.scrape(streams)
	if len(got) != 2 || got[OtherStreams].logBytes != 499 {
		t.Errorf("got %d labels, %d bytes of others", len(got), got[OtherStreams].logBytes)
	}
	b.scrape(nil)
	if len(b.ownSeries) != 0 || len(b.previous) != 0 {
		t.Error("streams that are gone are remembered")
	}
}

func TestStreamLabelsWithZeroLimit(t *testing.T) {
	got := newStreamLabels(0).scrape([]StreamState{stateOf("a", 1)})
	if diff := cmp.Diff(records(got), map[string]uint64{OtherStreams: 1}); diff != "" {
		t.Errorf("(-got +want):\n%s", diff)
	}
}

func TestUnchangedStreamTakesAFreedSlot(t *testing.T) {
	b := newStreamLabels(1)
	for _, name := range []string{"a", "b", "c"} {
		b.update(new(stateOf(name, 1)))
	}
	b.scrape(nil)
	b.remove("a")
	got := b.scrape(nil)
	if len(got) != 2 || got["b"] == nil || got["b"].logBytes != 1 || got[OtherStreams].logBytes != 1 {
		t.Errorf("scrape after a deletion: got %v and %d bytes of others, want b and others with 1 byte each", records(got), got[OtherStreams].logBytes)
	}
}
