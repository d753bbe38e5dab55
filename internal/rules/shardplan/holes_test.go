package shardplan

import (
	"slices"
	"testing"
	"time"
)

func TestUnfilteredReplayConfirmsTheFactsThatRevealAHole(t *testing.T) {
	for _, known := range []Placement{Chosen | byCRC32, Chosen | Anywhere} {
		r := NewReader(Layout{Shards: 2, Epoch: 1, Routed: true}.WithPlacement(known, nil), Request{Start: earliest})
		r.Confirm(func(time.Duration) Placement { return Unknown })
		if got := r.Layout().Placement(); got != known {
			t.Errorf("placement after a failed confirmation: got %b, want %b", got, known)
		}
		r.Confirm(func(time.Duration) Placement { return known | allInexact })
		if got, want := r.Holes([]Range{{0, 0, 1}, {1, 3, 3}}), []Range{{1, 0, 3}}; !slices.Equal(got, want) {
			t.Errorf("holes after confirming %b: got %v, want %v", known, got, want)
		}
	}
}
