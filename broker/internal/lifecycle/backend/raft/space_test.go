package raft

import (
	"testing"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// The replica has not applied the lowered limit, and all its records are in the active segment.
func TestReclaimFreesPartOfActiveSegment(t *testing.T) {
	const records, recordBytes = 256, 4 << 10
	now := time.Unix(1_700_000_000, 0)
	for name, limits := range map[string]catalog.Retention{"size": {MaxBytes: 128 << 10}, "age": {MaxAge: 32 * time.Minute}} {
		t.Run(name, func(t *testing.T) {
			c, err := catalog.Open(catalog.Config{InMemory: true})
			testkit.Must(t, err)
			e, _, err := c.Create(catalog.StreamSpec{Name: catalog.Name{Tenant: "t", Namespace: "n", Stream: "s"}, Retention: limits}, "")
			testkit.Must(t, err)
			disk := faultfs.New(1)
			log, _, err := seglog.Open(seglog.Config{
				FS: disk, Dir: "/log", Fsync: seglog.FsyncManual, MayPunch: func() bool { return true }, Now: func() time.Time { return now },
			})
			testkit.Must(t, err)
			defer func() { testkit.Must(t, log.Close()) }()
			log.SetRetention(seglog.Retention{})
			for i := range uint64(records) {
				at := now.Add(-time.Duration(records-i) * time.Minute)
				testkit.Must(t, log.Append([]seglog.Record{{
					Kind: seglog.KindGenerationStart, Base: i, Count: 1, TimeMicros: at.UnixMicro(), Frame: make([]byte, recordBytes),
				}}))
			}
			state := &logState{segments: log}
			due := func() bool { return state.reclaimable(c.State(), e.Incarnation, log.Oldest()) }

			disk.Inject(faultfs.Fault{Op: faultfs.OpTruncate, Times: -1})
			if !due() || state.reclaim(c.State(), e.Incarnation, records) == nil || !due() {
				t.Fatal("a trim must be due both before and after a failed attempt")
			}
			disk.Heal()
			testkit.Must(t, state.reclaim(c.State(), e.Incarnation, records))
			if due() || disk.Used() > 160<<10 || log.Oldest() > records-31 {
				t.Errorf("still due: %v, %d bytes on disk, oldest offset %d", due(), disk.Used(), log.Oldest())
			}
		})
	}
}
