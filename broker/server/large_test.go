package server

import (
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// durable adds a Durable stream with one shard.
func (h *harness) durable(name string, change func(*stream.Config)) *stream.Stream {
	h.t.Helper()
	dir := h.t.TempDir()
	return h.add(name, 1, change, func(hooks stream.Hooks) (stream.Log, error) {
		l, _, err := seglog.Open(seglog.Config{
			Dir: dir, Fsync: seglog.FsyncInterval, Committed: hooks.Committed,
			OnRecover: hooks.OnRecover, RestoreState: hooks.RestoreState, SnapshotState: hooks.SnapshotState,
		})
		return stream.Segments(l), err
	})
}

// A large record needs a private copy for each subscriber that reads it from the log, in another shape, or from the
// middle of its batch. Thousands of stalled subscribers must not all hold one, or starve the others.
func TestStalledReadersOfLargeRecords(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	const size, readers, bound = 2 << 20, 24, 8 << 20
	whole, plain := allFlags, allFlags&^wire.FlagEventOffsets
	for _, tt := range []struct {
		name  string
		tail  int64 // of the ring
		flags wire.Flags
		start wire.Start
		first uint64
	}{
		{"from the log", 64 << 10, whole, wire.Start{Kind: wire.StartEarliest}, 0},
		{"from the log in another form", 64 << 10, plain, wire.Start{Kind: wire.StartEarliest}, 0},
		{"from the log in the middle", 64 << 10, whole, wire.StartAt(1), 1},
		{"from the ring in another form", 64 << 20, plain, wire.Start{Kind: wire.StartEarliest}, 0},
		{"from the ring in the middle", 64 << 20, whole, wire.StartAt(1), 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := startWith(t, egress.Config{LargeBytes: 4 * bound}, nil)
			h.durable("large", func(c *stream.Config) { c.TailBytes = tt.tail })
			c := h.dial(func(c *quic.Config) { c.InitialStreamReceiveWindow, c.MaxStreamReceiveWindow = 4096, 4096 })
			k := c.authed()
			half := strings.Repeat("x", size/2)
			for i := range 2 {
				k.publish(publish(uint64(i), "large", half, half))
				if a := k.ack(); !a.OK {
					t.Fatalf("%+v", a)
				}
			}
			subscribe := func(c *client) *events {
				k := c.authedAs("good", tt.flags, allFeatures)
				k.send(&wire.Subscribe{TenantID: testTenant, Namespace: "default", Stream: "large", Start: &tt.start})
				if m := k.message(); m.MessageType() != "subscribed" {
					t.Fatalf("got %+v", m)
				}
				return c.acceptEvents()
			}
			before := heapInUse()
			for range readers {
				subscribe(c)
			}
			most := int64(0)
			for range 20 {
				most = max(most, heapRetained()-before)
				time.Sleep(10 * time.Millisecond)
			}
			if most > 2*bound {
				t.Errorf("%d stalled readers hold %d MiB", readers, most>>20)
			}
			other := h.dial()
			got := subscribe(other).read(4 - int(tt.first))
			if last := got[len(got)-1]; len(last.Payload) != size/2 {
				t.Errorf("the last record has %d bytes", len(last.Payload))
			}
			for _, gone := range []*client{c, other} {
				_ = gone.conn.CloseWithError(0, "")
			}
			testkit.Eventually(t, "their memory is given back", func() bool { return heapInUse()-before < size })
		})
	}
}

func heapInUse() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // what was pooled is gone with the second
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// heapRetained is like heapInUse, without what is allocated during the call. A collection cannot free that, and stalled
// readers keep allocating as they take each other's memory. If it stays in use, the next call counts it.
func heapRetained() int64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	heapInUse()
	runtime.ReadMemStats(&after)
	return int64(after.HeapAlloc) - int64(after.TotalAlloc-before.TotalAlloc)
}
