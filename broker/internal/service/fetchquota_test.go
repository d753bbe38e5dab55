package service

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitingFetchKeepsItsPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tenant, broker := &Budget{limit: 10}, &Budget{limit: 20}
		q := FetchQuota{session: &Session{svc: &Service{}}, budgets: [2]*Budget{tenant, broker}, pace: pace{class: promptClass}, wanted: 10}
		tenant.TryAcquire(1)
		go func() { // a small request, which must not overtake the fetch
			time.Sleep(displaceInterval / 2)
			tenant.acquire(1, &WaitBudget{limit: time.Second})
		}()
		time.AfterFunc(5*displaceInterval/2, func() { tenant.Release(1) })
		if !q.Await(time.Now().Add(time.Second), nil) {
			t.Error("Await: got false, want the budget before a later request")
		}
		q.release()
	})
}

func TestBlockedReadLosesItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns, began := make(readTurns, 1), time.Now()
		endBlocked := turns.await(t.Context())
		end := turns.await(t.Context())
		if got := time.Since(began); got != readTurnTime {
			t.Errorf("wait behind a blocked read: got %v, want %v", got, readTurnTime)
		}
		if endBlocked(); len(turns) != 1 {
			t.Errorf("turns after the blocked read: got %d, want 1", len(turns))
		}
		if end(); len(turns) != 0 {
			t.Errorf("turns after both reads: got %d, want 0", len(turns))
		}
	})
}
