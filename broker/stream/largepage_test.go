package stream

import (
	"strings"
	"testing"
)

// A feeder returns its memory grant before it waits for a larger one, so a page that it kept meanwhile would count
// against no limit.
func TestSubscriberWaitsForMemoryWithoutHoldingAPage(t *testing.T) {
	s, closeAll := openSegments(t, t.TempDir(), Config{TailBytes: 32 << 10})
	defer closeAll()
	half := strings.Repeat("x", maxPooledPageBytes)
	for range 3 {
		mustPublish(t, s, half, half)
	}
	for _, o := range []SubscribeOptions{
		{ID: 1, Start: at(0), Offsets: true},
		{ID: 2, Start: at(0)},
		{ID: 3, Start: at(1), Offsets: true},
		{ID: 4, Start: at(1)},
	} {
		sub := subscribe(t, s, o)
		if _, status := sub.Next(4096, 4096); status != Large || sub.HoldsLarge() {
			t.Fatalf("subscription %d: status %v, holds a page: %t; want Large without one", o.ID, status, sub.HoldsLarge())
		}
		if p, status := sub.Next(4096, sub.Need()); status != Ready || p.Next != 2 {
			t.Errorf("subscription %d: status %v up to offset %d after the grant, want Ready up to 2", o.ID, status, p.Next)
		}
	}
}
