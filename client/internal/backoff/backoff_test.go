package backoff

import (
	"testing"
	"time"
)

func TestDelaysGrowOnlyInALongOutage(t *testing.T) {
	b, began := New(), time.Now()
	var outage, longest time.Duration
	for outage < time.Hour {
		d := b.next(began.Add(outage))
		if limit := min(max(2*shortBase, outage/8), 2*longBase) + time.Microsecond; d > limit {
			t.Fatalf("a delay of %v after %v", d, outage)
		}
		outage, longest = outage+d, max(longest, d)
	}
	if longest < longBase {
		t.Errorf("the longest delay is %v", longest)
	}
	if d := b.next(began.Add(2 * time.Hour)); d > 2*Initial {
		t.Errorf("the next outage starts with a delay of %v", d)
	}
}
