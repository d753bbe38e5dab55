package seglog

import (
	"slices"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestEvictionIsReportedOnceItIsApplied(t *testing.T) {
	var got []uint64
	cfg := newDisk(t).compactConfig()
	cfg.Compacted, cfg.Evicting = true, func(oldest uint64) { got = append(got, oldest) }
	l, _ := mustOpen(t, cfg)
	newKeyedHistory(1, 50).extend(t, 100, l)
	l.SetEviction(Eviction{Ceiling: 1})
	point, err := l.TrimPoint(l.Stats().Bytes/2, 0, false)
	if err != nil || point == 0 || len(got) > 0 {
		t.Fatalf("propose a trim: got offset %d, %v and reports %v; want an offset and no report", point, err, got)
	}
	for _, offset := range []uint64{point, point, point + 1} { // the last trim is not due to the limit
		_, err = l.TrimTo(offset)
		testkit.Must(t, err)
	}
	if want := []uint64{point}; !slices.Equal(got, want) {
		t.Errorf("apply the trim: got reports %v, want %v", got, want)
	}
}
