package client

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/transport/multiplex"
)

func TestEachRequestExpiresAtItsOwnDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rs := &requestStream{conn: &conn{}, waiting: map[uint64]responseWaiter{}}
		start := time.Now()
		send := func(seconds time.Duration) (id uint64, done chan requestResult) {
			f, done := multiplex.Frame{Message: &wire.CacheGet{}}, make(chan requestResult, 1)
			testkit.Must(t, rs.send(&f, responseWaiter{done, start.Add(seconds * time.Second)}))
			return f.ID, done
		}
		expires := func(done chan requestResult, seconds time.Duration) {
			t.Helper()
			if r := <-done; !errors.Is(r.err, errRequestTimeout) || !r.outcomeUnknown || time.Since(start) != seconds*time.Second {
				t.Errorf("got %+v after %v, want a timeout after %d s", r, time.Since(start), seconds)
			}
		}
		_, late := send(9)
		_, early := send(3)
		_, middle := send(5)
		id, answered := send(1)
		rs.complete(id, requestResult{response: &wire.CacheValue{}})
		if r := <-answered; r.err != nil {
			t.Errorf("the answered request: %v", r.err)
		}
		expires(early, 3)
		expires(middle, 5)
		expires(late, 9)
		_, afterIdle := send(20)
		expires(afterIdle, 20)
		if len(answered) > 0 || len(rs.waiting) > 0 {
			t.Errorf("%d extra results, %d requests still waiting", len(answered), len(rs.waiting))
		}
	})
}
