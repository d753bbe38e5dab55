package compaction

import (
	"testing"

	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

func TestDecide(t *testing.T) {
	current := shardstate.Compaction{Before: 30, TombstonesBefore: 10, Pending: []shardstate.Decision{{Before: 20, Micros: 5}, {Before: 30, Micros: 7}}}
	dirty := func(bytes int64) Dirty { return Dirty{End: 40, Bytes: bytes, CleanBytes: 100, FirstMicros: 8} }
	for name, tc := range map[string]struct {
		dirty              Dirty
		policy             Policy
		before, tombstones uint64
	}{
		"nothing dirty":       {Dirty{}, Policy{Quiet: true, OverdueMicros: 9}, 30, 10},
		"below half":          {dirty(99), Policy{}, 30, 10},
		"half":                {dirty(100), Policy{}, 40, 10},
		"half of a small log": {dirty(100), Policy{MinBytes: 101}, 30, 10},
		"quiet":               {dirty(25), Policy{MinBytes: 101, Quiet: true}, 40, 10},
		"quiet and clean":     {dirty(24), Policy{Quiet: true}, 30, 10},
		"far from the limit":  {dirty(30), Policy{LimitBytes: 200}, 30, 10},
		"near the limit":      {dirty(30), Policy{LimitBytes: 160}, 40, 10},
		"full and active":     {dirty(1), Policy{LimitBytes: 101}, 30, 10},
		"full and quiet":      {dirty(1), Policy{LimitBytes: 101, Quiet: true}, 40, 10},
		"full of young":       {Dirty{End: 40, Bytes: 20, CleanBytes: 30, YoungBytes: 50}, Policy{LimitBytes: 100}, 40, 10},
		"full and ageing":     {Dirty{End: 40, Bytes: 1, CleanBytes: 90, YoungBytes: 9}, Policy{LimitBytes: 100, Quiet: true}, 30, 10},
		"at both deadlines":   {dirty(1), Policy{OverdueMicros: 8, ExpiredMicros: 5}, 30, 10},
		"overdue":             {dirty(1), Policy{OverdueMicros: 9}, 40, 10},
		"expired tombstones":  {Dirty{}, Policy{ExpiredMicros: 6}, 30, 20},
		"newest tombstone":    {Dirty{EventsEnd: 30}, Policy{ExpiredMicros: 99}, 30, 29},
		"control record last": {Dirty{EventsEnd: 29}, Policy{ExpiredMicros: 99}, 30, 28},
		"everything due":      {dirty(100), Policy{ExpiredMicros: 99}, 40, 30},
	} {
		before, tombstones, changed := Decide(current, tc.dirty, tc.policy)
		if before != tc.before || tombstones != tc.tombstones || changed != (before != 30 || tombstones != 10) {
			t.Errorf("decide, %s: got %d, %d, %v; want %d, %d", name, before, tombstones, changed, tc.before, tc.tombstones)
		}
	}
}

func TestTombstonesRemainForOneToTwoLifetimes(t *testing.T) {
	const lifetime = 200
	rng := testkit.Rand(t)
	for _, period := range []int{1, 3, 20, 500} {
		var state *shardstate.State
		var decidedAt []int64 // by offset
		for now := range int64(20 * lifetime) {
			if rng.IntN(period) == 0 {
				decidedAt = append(decidedAt, now)
			}
			before, tombstones, _ := Decide(state.Compaction(), Dirty{End: uint64(len(decidedAt))}, Policy{ExpiredMicros: now - lifetime})
			b := state.Begin()
			testkit.Must(t, b.Run(shardstate.CompactCommand(before, tombstones, state.Compaction().Before), shardstate.Input{TimeMicros: now}).Err)
			state = b.Finish()
			n := state.Compaction().TombstonesBefore
			if n > 0 && now-decidedAt[n-1] < lifetime || n+1 < before && now-decidedAt[n] > 2*lifetime {
				t.Fatalf("decide every %d, at %d: got %+v, want tombstones to remain for %d to %d", period, now, state.Compaction(), lifetime, 2*lifetime)
			}
		}
	}
}
