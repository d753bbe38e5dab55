package rawio

import (
	"errors"
	"io"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

type testBudget struct {
	pressure  bool
	kernel    atomic.Int64
	unwatched chan struct{}
}

func (b *testBudget) Charge(_, kernel int64) { b.kernel.Add(kernel) }
func (b *testBudget) UnderPressure() bool    { return b.pressure }
func (*testBudget) Watch(*SendQueue)         {}

func (b *testBudget) Unwatch(*SendQueue) {
	select {
	case b.unwatched <- struct{}{}:
	default:
	}
}

func TestKernelQueueIsChargedUntilTheSocketEnds(t *testing.T) {
	for _, pressure := range []bool{false, true} {
		conn, peer := connectedPair(t)
		budget := &testBudget{pressure: pressure, unwatched: make(chan struct{}, 1)}
		var s Socket
		s.Init(conn)
		q, data := s.Account(budget), make([]byte, 64<<10)
		for n := 1; n > 0; {
			n = s.writer.TryWrite(data)
		}
		var unsent int64
		if err := q.raw.Control(func(fd uintptr) { unsent = queueLength(fd, unix.SIOCOUTQNSD) }); err != nil {
			t.Fatal(err)
		}
		if got := budget.kernel.Load(); got < unsent {
			t.Errorf("pressure %t: %d bytes are charged, want at least the %d unsent ones", pressure, got, unsent)
		}
		if pressure && unsent > throttledBytes {
			t.Errorf("the kernel accepted %d unsent bytes under pressure, want at most %d", unsent, throttledBytes)
		}
		if !pressure && !q.HasUnsent() {
			t.Errorf("HasUnsent with %d unsent bytes: got false, want true", unsent)
		}
		q.End()
		if _, err := s.Write(data); !errors.Is(err, syscall.EPIPE) {
			t.Errorf("Write after End returned %v, want EPIPE", err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		for budget.kernel.Load() != 0 {
			select {
			case <-budget.unwatched:
			case <-time.After(time.Minute):
				t.Fatalf("%d bytes are charged after Close, want 0", budget.kernel.Load())
			}
		}
		if _, err := io.Copy(io.Discard, peer); !pressure && !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the peer's read returned %v, want a reset", err)
		}
	}
}

func TestMeasuringTheQueueAllocatesNothing(t *testing.T) {
	conn, _ := connectedPair(t)
	q := NewSendQueue(conn, &testBudget{})
	if got := testing.AllocsPerRun(100, func() { q.Wrote(measureBytes) }); got != 0 {
		t.Errorf("Wrote: got %v allocations, want 0", got)
	}
}
