package autoscale

import (
	"testing"
	"time"
)

func TestRates(t *testing.T) {
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	started := at.Add(-time.Hour)
	say := func(after time.Duration, bytes uint64) Sample {
		return Sample{At: at.Add(after), Started: started, EgressBytes: bytes}
	}
	for name, c := range map[string]struct {
		said  []Sample
		rate  float64
		known bool
	}{
		"one":                     {[]Sample{say(0, 1000)}, 0, false},
		"two":                     {[]Sample{say(0, 1000), say(10*time.Second, 2000)}, 100, true},
		"too close together":      {[]Sample{say(0, 1000), say(5*time.Second, 2000)}, 0, false},
		"over both of two short":  {[]Sample{say(0, 1000), say(5*time.Second, 1000), say(10*time.Second, 3000)}, 200, true},
		"the same again":          {[]Sample{say(0, 1000), say(0, 1000)}, 0, false},
		"another process":         {[]Sample{say(0, 1000), {At: at.Add(20 * time.Second), Started: at, EgressBytes: 5000}}, 0, false},
		"counted backwards":       {[]Sample{say(0, 1000), say(20*time.Second, 500)}, 0, false},
		"a clock that was turned": {[]Sample{say(0, 1000), say(-20*time.Second, 2000)}, 0, false},
		"nothing":                 {[]Sample{{}}, 0, false},
	} {
		var r reading
		for i, s := range c.said {
			r = r.withSample(at.Add(time.Duration(i)*saysEvery), s)
		}
		if r.hasLoad != c.known || r.load.egress != c.rate {
			t.Errorf("%s: %v bytes per second (known: %v), want %v (%v)", name, r.load.egress, r.hasLoad, c.rate, c.known)
		}
	}
}

// A sample from a broker whose clock is hours off still counts as fresh.
func TestClocksAreNotCompared(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	var r reading
	for range 5 {
		now = now.Add(saysEvery)
		r = r.withSample(now, Sample{At: now.Add(-7 * time.Hour)})
	}
	if !r.isFresh(now) || !r.isFresh(now.Add(staleAfter)) || r.isFresh(now.Add(staleAfter+time.Second)) {
		t.Error("figures are fresh for two periods after they were heard")
	}
}
