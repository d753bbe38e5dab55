package cleaner

import (
	"testing"

	"felix.dev/felix/broker/seglog"
)

func TestCeilingRisesOnlyAfterACompaction(t *testing.T) {
	l := sizeLimit{decided: 10}
	for _, step := range []struct {
		name            string
		limit, logBytes int64
		cleaned         uint64
		settled         bool
		want            seglog.Eviction
	}{
		{"first pass begins", 10, 100, 0, false, seglog.Eviction{Ceiling: 100 + minCeilingBytes}},
		{"one of several passes ends", 10, 200, 1, false, seglog.Eviction{Ceiling: 100 + minCeilingBytes}},
		{"last pass ends", 10, 5, 2, true, seglog.Eviction{MinLimit: 10, Ceiling: 5 + minCeilingBytes}},
		{"log grows during a pause", 10, 300, 2, true, seglog.Eviction{MinLimit: 10, Ceiling: 5 + minCeilingBytes}},
		{"limit rises", 1 << 40, 300, 2, true, seglog.Eviction{MinLimit: 10, Ceiling: 300 + 4<<40}},
		{"limit is removed", 0, 300, 2, true, seglog.Eviction{}},
	} {
		if got := l.update(step.limit, step.logBytes, step.cleaned, step.settled); got != step.want {
			t.Errorf("%s: got %+v, want %+v", step.name, got, step.want)
		}
	}
}
