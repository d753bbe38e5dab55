package relay

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// waiter waits for a slot and reports when it was granted.
func waiter(ctx context.Context, ts *historySlots, tenant string) <-chan error {
	done := make(chan error, 1)
	go func() { done <- ts.acquire(ctx, tenant) }()
	synctest.Wait()
	return done
}

func came(done <-chan error) bool {
	synctest.Wait()
	return len(done) > 0
}

func TestHistorySlotsRotate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := newHistorySlots(1)
		if err := ts.acquire(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		stopped := 0
		first := ts.activate("t", func() { stopped++ })
		second, third := waiter(t.Context(), ts, "t"), waiter(t.Context(), ts, "t")

		// A slot is not preempted during a read of any length, or during a short pause.
		time.Sleep(slotMaxTime - time.Second)
		ts.markIdle(first)
		time.Sleep(slotIdleTime / 2)
		if !ts.markBusy(first) || came(second) {
			t.Fatal("a reader lost his turn while he read")
		}
		// A slot that was used for slotMaxTime is released at the end of a read.
		time.Sleep(time.Second)
		ts.markIdle(first)
		if ts.markBusy(first) || stopped != 1 || !came(second) || came(third) {
			t.Fatalf("after a long turn: stopped %d times", stopped)
		}
		ts.release(first) // the slot was already released
		if came(third) {
			t.Fatal("a turn was given back twice")
		}

		// An idle slot is preempted by a waiter.
		slow := ts.activate("t", func() { stopped++ })
		ts.markIdle(slow)
		time.Sleep(slotIdleTime + preemptInterval)
		if !came(third) || ts.markBusy(slow) || stopped != 2 {
			t.Fatal("who rests keeps others waiting")
		}
		ts.releaseUnused("t") // the third subscription could not start
		if err := ts.acquire(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}

		// A cancelled waiter makes way for the next one.
		ctx, cancel := context.WithCancel(t.Context())
		gone, last := waiter(ctx, ts, "t"), waiter(t.Context(), ts, "t")
		cancel()
		if err := <-gone; !errors.Is(err, errHistoryFull) || !errors.Is(err, context.Canceled) {
			t.Errorf("who gave up: %v", err)
		}
		ts.releaseUnused("t")
		if !came(last) || ts.freeCount != 0 {
			t.Errorf("%d turns are free", ts.freeCount)
		}
		ts.releaseUnused("t")
		if ts.freeCount != 1 {
			t.Errorf("%d turns are free", ts.freeCount)
		}
	})
}

// A tenant with many waiters does not starve other tenants.
func TestHistorySlotsAreSharedByTenants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := newHistorySlots(2)
		var many []<-chan error
		for range 10 {
			many = append(many, waiter(t.Context(), ts, "many"))
		}
		one := waiter(t.Context(), ts, "one")
		if !came(many[0]) || !came(many[1]) || came(one) {
			t.Fatal("who comes first is not first")
		}
		if ts.releaseUnused("many"); !came(one) || came(many[2]) {
			t.Fatal("one waits behind many")
		}
		if ts.releaseUnused("many"); !came(many[2]) || came(many[3]) {
			t.Fatal("a tenant's readers are not served in their order")
		}
		ts.releaseUnused("one")
		for range many[4:] {
			ts.releaseUnused("many")
		}
		ts.releaseUnused("many")
		ts.releaseUnused("many")
		if ts.freeCount != 2 || len(ts.perTenant) != 0 || !came(many[9]) {
			t.Errorf("%d turns are free, %v are taken", ts.freeCount, ts.perTenant)
		}
	})
}
