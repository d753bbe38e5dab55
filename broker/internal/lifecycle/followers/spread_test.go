package followers

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/testkit"
)

// No subscriber of a burst has reached its replica when the last one is assigned.
func TestBurstLevelsTheReplicas(t *testing.T) {
	rng := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	synctest.Test(t, func(t *testing.T) {
		var before [3]int // the leader's subscriptions, and those of followers 1 and 2
		var calls atomic.Int64
		b := balancer{ask: func(ctx context.Context, node string, _ ShardID) (int, error) {
			if calls.Add(1); node == "hung" {
				<-ctx.Done()
				return 0, ctx.Err()
			}
			return before[node[0]-'0'], nil
		}}
		followers := []catalog.Broker{{NodeID: "1"}, {NodeID: "2"}, {NodeID: "hung"}}
		for range 3 {
			before = [3]int{rng.IntN(500), rng.IntN(500), rng.IntN(500)}
			assigned := make([]int, 1000)
			var burst sync.WaitGroup
			for i := range assigned {
				burst.Go(func() { assigned[i] = b.assign(t.Context(), ShardID{}, before[0], followers) })
			}
			burst.Wait()
			got := slices.Concat(before[:], []int{0})
			for _, i := range assigned {
				got[i+1]++
			}
			if n := calls.Swap(0); slices.Max(got)-slices.Min(got[:3]) > 1 || got[3] != 0 || n != 3 {
				t.Errorf("burst on top of %v: got %v after %d calls, want three equal counts and 0 after 3 calls", before, got, n)
			}
			time.Sleep(estimateTTL)
		}
	})
}

func TestSharesLoad(t *testing.T) {
	for _, c := range []struct {
		zone     string
		follower catalog.Broker
		want     bool
	}{
		{"", catalog.Broker{Client: "f", Zone: "b"}, true},
		{"a", catalog.Broker{Client: "f", Zone: "a"}, true},
		{"a", catalog.Broker{Client: "f", Zone: "b"}, false},
		{"elsewhere", catalog.Broker{Client: "f", Zone: "b"}, true},
		{"", catalog.Broker{Client: "f", Draining: true}, false},
		{"", catalog.Broker{Client: "leader"}, false},
		{"", catalog.Broker{}, false},
	} {
		if got := sharesLoad(c.zone, catalog.Broker{Client: "leader", Zone: "a"}, c.follower); got != c.want {
			t.Errorf("sharesLoad(%q, %+v): got %t, want %t", c.zone, c.follower, got, c.want)
		}
	}
}
