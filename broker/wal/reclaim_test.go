package wal

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/vfs/faultfs"
)

func TestOnlyCheapStateIsReclaimedEarly(t *testing.T) {
	for name, c := range map[string]struct {
		written, files int
		checkpoint     int64
		want           map[string]uint64
	}{
		"no state":       {files: 1},
		"mostly records": {written: 2 << 10, files: 1},
		"large state":    {written: 4 << 10, checkpoint: 1 << 20, files: 5},
		"small state":    {written: 4 << 10, files: 5, want: map[string]uint64{"idle": 1, "busy": 4}},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(faultfs.New(1))
			cfg.FileBytes, cfg.Reclaim = 256<<10, func(map[string]uint64) {}
			l, _ := mustOpen(t, cfg)
			must(t, put(mustJournal(t, l, "idle"), 0, 1, []byte("x")))
			busy := mustEntries(t, l, "busy")
			for i := range uint64(20) {
				must(t, busy.Append(entryRange(i+1, i+1, 1, 4<<10)))
				busy.NoteState(c.written, c.checkpoint)
			}
			if diff := cmp.Diff(c.want, l.reclaimablePins()); diff != "" || l.Stats().Files != c.files {
				t.Errorf("%d files, want %d; reclaimable (-want +got):\n%s", l.Stats().Files, c.files, diff)
			}
		})
	}
}
