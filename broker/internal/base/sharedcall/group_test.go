package sharedcall

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallersShareTheNextCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared, calls := New(), 0
		var callers sync.WaitGroup
		for range 20 {
			callers.Go(func() {
				if err := shared.Do(t.Context(), func(context.Context) error { calls++; time.Sleep(time.Second); return nil }); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		if callers.Wait(); calls != 2 {
			t.Errorf("got %d calls, want one for the first caller and one for the others", calls)
		}
	})
}
