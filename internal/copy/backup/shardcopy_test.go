package backup

import (
	"context"
	"strconv"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

// fillCache creates the cache "c" with the shortest history, and stores n values.
func (d *deployment) fillCache(n, size int) {
	d.t.Helper()
	_, _, err := d.CreateCache(d.t.Context(), admin.CacheSpec{CacheName: named("cache~c").CacheName(), Limits: admin.CacheLimits{HistoryBytes: 64 << 10}}, "")
	testkit.Must(d.t, err)
	for i := range n {
		d.put(strconv.Itoa(i), size)
	}
}

func (d *deployment) put(key string, size int) {
	d.t.Helper()
	_, err := d.records.Cache("default", "c").Put(d.t.Context(), key, make([]byte, size), 0)
	testkit.Must(d.t, err)
}

// cursorTracker records the unused cursors of one shard.
type cursorTracker struct {
	Broker
	open           map[string]bool
	earlierRelease bool // knows only the cursors that it has returned
}

func (b cursorTracker) ReadState(ctx context.Context, shard admin.ShardRef, cursor string) (admin.StatePage, error) {
	if b.earlierRelease && cursor != "" && !b.open[cursor] {
		cursor = "unknown"
	}
	p, err := b.Broker.ReadState(ctx, shard, cursor)
	if delete(b.open, cursor); p.Cursor != "" {
		b.open[p.Cursor] = true
	}
	return p, err
}

func TestBackupLeavesNoSnapshotOnTheBroker(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, _ *deployment, r *testRepository) {
		source.fillCache(3, 600<<10)
		for _, earlierRelease := range []bool{false, true} {
			b := cursorTracker{source, make(map[string]bool), earlierRelease}
			if r.create(b); len(b.open) > 0 {
				t.Errorf("open snapshots with earlierRelease %t: got %d, want 0", earlierRelease, len(b.open))
			}
		}
	})
}
