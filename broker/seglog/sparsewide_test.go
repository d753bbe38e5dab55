package seglog

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// The values repeat every 200 KB, so every sparse record of the usual size would store all of them.
func TestDistantRepetitionsStayCompressed(t *testing.T) {
	values, events := make([]byte, 200_000), wire.Records{Count: 600}
	_, _ = rand.NewChaCha8([32]byte{}).Read(values)
	for i := range events.Count {
		events.Bytes = wire.AppendRecord(events.Bytes, values[i%100*2000:][:2000])
		events.Meta = events.Meta.Append(1, wire.Attributes{Keyed: true, Key: fmt.Append(nil, min(i%10, 1)*i)})
	}
	h, r := &keyedHistory{}, Record{Kind: KindEvents, Count: events.Count, TimeMicros: 1, Frame: wire.AppendOffsetFrame(nil, 0, events)}
	l, _ := mustOpen(t, newDisk(t).compactConfig())
	h.add(t, r.Compress(), l)
	mustSeal(t, l)
	before := l.size()
	mustCompact(t, l, CompactOptions{Point: h.next / 2})
	mustCompact(t, l, CompactOptions{Point: h.next})
	parts, _, err := l.StoredRecords(0, 4<<20, nil)
	testkit.Must(t, err)
	copied, _ := mustOpen(t, newDisk(t).config())
	mustAppend(t, copied, parts...)
	for name, l := range map[string]*Log{"log": l, "copy": copied} {
		if want := min(before, 250_000); l.size() > want {
			t.Errorf("%s: size = %d, want at most %d", name, l.size(), want)
		}
		c := l.NewCursor(0)
		c.AcrossCompacted = true
		if got, want := readKeyed(t, c, h.next, 100_000), h.compacted(0, h.next, h.next, 0); !slices.Equal(got, want) {
			t.Errorf("%s: the %d events read differ from the %d survivors", name, len(got), len(want))
		}
	}
}
