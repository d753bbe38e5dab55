package cleaner

import (
	"testing"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
)

func TestKeyMapFollowsTheBudget(t *testing.T) {
	for _, tc := range []struct {
		limit, used int64
		offsets     uint64
		want        int64
	}{
		{256 << 20, 0, 1, minMapBytes},
		{256 << 20, 0, 1 << 14, 1 << 20},
		{256 << 20, 0, 1 << 62, 32 << 20},
		{256 << 20, 240 << 20, 1 << 62, 8 << 20},
		{64 << 30, 0, 1 << 62, maxMapBytes},
	} {
		budget := memory.New(tc.limit, nil)
		budget.Charge(memory.State, tc.used)
		if got := mapBytes(budget, tc.offsets); got != tc.want {
			t.Errorf("size the map for %+v: got %d, want %d", tc, got, tc.want)
		}
	}
}

func TestRestLimitsTimeAndBytes(t *testing.T) {
	const ms = time.Millisecond
	for worked, want := range map[time.Duration]time.Duration{0: 250 * ms, 50 * ms: 200 * ms, 300 * ms: 300 * ms, time.Hour: maxRest} {
		if got := restAfter(worked, maxBytesPerSecond/4, shortRests); got != want {
			t.Errorf("rest after %v: got %v, want %v", worked, got, want)
		}
	}
}
