package cleaner

import (
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/internal/testkit"
)

func TestPassYieldsToPublishersWhileItKeepsUp(t *testing.T) {
	const work, pageBytes = 10 * time.Millisecond, 80 << 10
	synctest.Test(t, func(t *testing.T) {
		var total traffic
		p := newPacer(func() traffic { return total })
		for _, phase := range []struct {
			name    string
			perPage traffic
			want    time.Duration
		}{
			{"few publishes", traffic{1, 100}, 3 * work},
			{"no publishes", traffic{}, work},
			{"publishes to other streams", traffic{1000, 0}, 3 * work},
			{"fast growth", traffic{1000, pageBytes / 4}, work},
		} {
			var got time.Duration
			for range 50 {
				time.Sleep(work)
				total.offsets += phase.perPage.offsets
				total.compactedBytes += phase.perPage.compactedBytes
				began := time.Now()
				testkit.Must(t, p.wait(t.Context(), pageBytes))
				got = time.Since(began)
			}
			if got != phase.want {
				t.Errorf("rest with %s: got %v, want %v", phase.name, got, phase.want)
			}
		}
	})
}

func TestOtherWorkGetsHalfOfAPassesTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, turns := newPacer(nil), 0
		for range 30 {
			p.yield(func() {
				turns++
				time.Sleep(10 * time.Second)
			})
			time.Sleep(time.Second)
		}
		if worked := time.Since(p.resumedAt); turns != 3 || worked != 30*time.Second {
			t.Errorf("yield: got %d turns and %v of work, want 3 and 30s", turns, worked)
		}
	})
}
