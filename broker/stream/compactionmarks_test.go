package stream

import (
	"testing"

	"felix.dev/felix/broker/seglog"
)

// marksOnlyLog panics if Stats is called.
type marksOnlyLog struct{ Log }

func (marksOnlyLog) CompactionMarks() seglog.CompactionMarks {
	return seglog.CompactionMarks{Cleaned: 5, Purged: 3}
}

func TestCleanedAndPurgedBuildNoStats(t *testing.T) {
	log := localLog{marksOnlyLog{}}
	for _, kind := range []store{&durableShard{localLog: log}, &replicaShard{localLog: log}} {
		if s := (&Shard{store: kind}); s.Cleaned() != 5 || s.Purged() != 3 {
			t.Errorf("marks of a %T: got %d and %d, want 5 and 3", kind, s.Cleaned(), s.Purged())
		}
	}
}
