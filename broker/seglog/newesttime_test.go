package seglog

import (
	"testing"

	"felix.dev/felix/internal/testkit"
)

// A crash during compaction can leave a segment without its index. A replica that then underestimated the newest time
// would give later records other times than its peers.
func TestNewestTimeSurvivesALostIndex(t *testing.T) {
	d, r := newDisk(t), batch(0, 1, 10)
	r.TimeMicros = 12345
	l, _ := mustOpen(t, d.compactConfig())
	mustAppend(t, l, r)
	mustSeal(t, l)
	mustClose(t, l)
	testkit.Must(t, d.fs.Remove(d.path(0, indexSuffix)))
	l, _ = mustOpen(t, d.compactConfig())
	if got := l.Stats().NewestMicros; got != r.TimeMicros {
		t.Errorf("newest time after reopening: got %d, want %d", got, r.TimeMicros)
	}
}
