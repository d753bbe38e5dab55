package kafka

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/internal/testkit"
)

// Consecutive polls have unrelated deadlines, and some end early, so the timer is often left from an earlier one.
func TestLongPollEndsAtItsDeadlineOrWakeUp(t *testing.T) {
	rng := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	synctest.Test(t, func(t *testing.T) {
		p := newLongPoll(t.Context())
		defer p.close()
		random := func() time.Duration { return time.Duration(rng.IntN(20)) * time.Second }
		for range 1000 {
			time.Sleep(random() / 4)
			began, limit, arrival := time.Now(), random(), random()
			records := time.AfterFunc(arrival, p.wake)
			for time.Since(began) < arrival {
				if !p.wait(began.Add(limit)) {
					break
				}
			}
			if records.Stop(); time.Since(began) != min(limit, arrival) {
				t.Fatalf("a poll of %v with records after %v took %v", limit, arrival, time.Since(began))
			}
		}
	})
}

func TestLongPollEndsWithAnyContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		p, began := newLongPoll(t.Context(), ctx), time.Now()
		defer p.close()
		deadline := began.Add(time.Hour)
		if !p.wait(deadline) || p.wait(deadline) || time.Since(began) != time.Second {
			t.Errorf("the poll did not end with its context, but after %v", time.Since(began))
		}
	})
}
