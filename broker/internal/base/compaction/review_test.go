package compaction

import (
	"testing"

	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

// reviewAt reviews a log with a tombstone at each even offset. The lifetime is 2.
func reviewAt(t *testing.T, old shardstate.Kept, cleaned uint64, now int64, needed func(uint64) bool) shardstate.Kept {
	t.Helper()
	r := NewReview(old, 0, cleaned, now, now-2)
	for _, span := range r.Spans {
		for offset := span.From + span.From%2; offset < span.To; offset += 2 {
			r.Add(offset, needed(offset))
		}
	}
	next, err := shardstate.ParseKept(r.Finish().Encode())
	testkit.Must(t, err)
	return next
}

func TestReviewKeepsATombstoneForALifetimeAfterItsLastNeed(t *testing.T) {
	rng := testkit.Rand(t)
	var kept shardstate.Kept
	neededUntil := map[uint64]int64{}
	for now := int64(1); now < 200; now++ {
		old, released := kept, false
		kept = reviewAt(t, old, old.Checked+rng.Uint64N(20), now, func(offset uint64) bool {
			if offset >= old.Checked && rng.IntN(3) > 0 {
				neededUntil[offset] = now + 1 + rng.Int64N(8)
			}
			return now < neededUntil[offset]
		})
		for offset := uint64(0); offset < kept.Checked; offset += 2 {
			until, everNeeded := neededUntil[offset]
			if got, want := kept.Contains(offset), everNeeded && now <= until+2; got != want {
				t.Fatalf("offset %d at time %d, needed until %d: got kept %t, want %t", offset, now, until, got, want)
			}
			released = released || old.Contains(offset) && !kept.Contains(offset)
		}
		if got := kept.Releases > old.Releases; got != released {
			t.Fatalf("review at time %d: got a release %t, want %t", now, got, released)
		}
	}
}

func TestReviewPostponesTombstonesThatOverflowTheList(t *testing.T) {
	const end = 10 * shardstate.MaxKeptRanges
	all, alternating, none := func(uint64) bool { return true }, func(o uint64) bool { return o%4 == 0 }, func(uint64) bool { return false }
	run := reviewAt(t, reviewAt(t, shardstate.Kept{}, end/2, 1, all), end, 2, all)
	if len(run.Ranges) != 1 || run.Checked != end {
		t.Fatalf("keep every tombstone: got %d ranges up to %d, want 1 up to %d", len(run.Ranges), run.Checked, end)
	}
	if got := reviewAt(t, run, end, 3, alternating); !got.Equal(run) {
		t.Errorf("split a range too finely: got %d ranges, want it unchanged", len(got.Ranges))
	}
	full := reviewAt(t, shardstate.Kept{}, end, 1, alternating)
	full = reviewAt(t, full, end, 2, alternating)
	if want := uint64(4*shardstate.MaxKeptRanges - 1); full.Checked != want || len(full.Ranges) != shardstate.MaxKeptRanges {
		t.Errorf("overflow: got %d ranges up to %d, want a full list up to %d", len(full.Ranges), full.Checked, want)
	}
	if got := reviewAt(t, reviewAt(t, full, end, 3, none), end, 6, none); got.Checked != end || len(got.Ranges) != 0 {
		t.Errorf("remove the values: got %d ranges up to %d, want none up to %d", len(got.Ranges), got.Checked, end)
	}
}

func TestFullListHasCapacityAgainAfterASweep(t *testing.T) {
	const end = 10 * shardstate.MaxKeptRanges
	var kept shardstate.Kept
	for now := range int64(3) {
		r := NewReview(Coalesce(kept, kept.Checked), kept.Checked, end, now+1, 0)
		for offset := uint64(0); offset < end; offset += 2 {
			if offset >= kept.Checked || kept.Contains(offset) {
				r.Add(offset, offset%4 == 0)
			}
		}
		kept = r.Finish()
	}
	for offset := uint64(0); offset < end; offset += 4 {
		if kept.Checked != end || !kept.Contains(offset) {
			t.Fatalf("review three times: got checked %d and offset %d kept %t, want %d and true", kept.Checked, offset, kept.Contains(offset), end)
		}
	}
}
