package groups

import (
	"testing"

	"felix.dev/felix/broker/wire"
)

func TestUnfinishedRecordsStopGrowingWithoutMemory(t *testing.T) {
	f := newGroup(t, 3*lowMemoryOpen, wire.GroupPolicy{}, true)
	f.keyOf, f.lowMemory = func(uint64) string { return "busy" }, true
	expectWaiting := func(when string, want uint64) {
		t.Helper()
		if got := f.info().Waiting; got != want {
			t.Fatalf("%s: %d records wait, want %d", when, got, want)
		}
	}
	first := f.poll(10)
	expectWaiting("without memory", lowMemoryOpen-1)
	f.settle(wire.GroupActionAck, "", first...)
	expectOffsets(t, f.poll(10), 1)
	expectWaiting("after an acknowledgement", lowMemoryOpen-1)
	f.lowMemory = false
	f.poll(10)
	expectWaiting("with memory", 3*lowMemoryOpen-2)
}
