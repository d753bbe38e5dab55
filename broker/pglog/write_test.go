package pglog

import (
	"errors"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
)

func TestWaitingWriteNoticesOverdueCommit(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		p := &pool{writes: make(connShare, 1)}
		testkit.Must(t, p.writes.acquire(t.Context()))
		time.AfterFunc(time.Second, func() {
			p.overdue.Add(1)
			p.writes.release()
		})
		if err := p.write(t.Context(), t.Context(), p.writes, nil); !errors.Is(err, errStalled) || len(p.writes) != 0 {
			t.Errorf("write: got %v with %d connections in use, want %v with none", err, len(p.writes), errStalled)
		}
	})
}
