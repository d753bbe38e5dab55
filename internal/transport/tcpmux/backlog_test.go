package tcpmux

import (
	"io"
	"net"
	"sync/atomic"
	"testing"

	"felix.dev/felix/internal/transport/rawio"
)

type countingBudget struct{ atomic.Int64 }

func (b *countingBudget) Charge(heap, kernel int64) { b.Add(heap + kernel) }
func (*countingBudget) UnderPressure() bool         { return false }
func (*countingBudget) Watch(*rawio.SendQueue)      {}
func (*countingBudget) Unwatch(*rawio.SendQueue)    {}

func TestBacklogIsReportedUntilItIsSentOrDiscarded(t *testing.T) {
	for _, read := range []bool{true, false} {
		ours, theirs := net.Pipe()
		var backlog countingBudget
		s := newSocket(ours, rawio.NewSendQueue(ours, &backlog))
		for range 2 {
			if _, err := s.Write(make([]byte, maxDataBytes)); err != nil {
				t.Fatal(err)
			}
		}
		if n := backlog.Load(); n < 2*maxDataBytes {
			t.Errorf("%d bytes are reported for a peer that does not read", n)
		}
		if read {
			if _, err := io.CopyN(io.Discard, theirs, 2*maxDataBytes); err != nil {
				t.Fatal(err)
			}
			s.draining.Wait()
		} else {
			s.shutdown()
		}
		if n := backlog.Load(); n != 0 {
			t.Errorf("read %t: %d bytes are still reported", read, n)
		}
		s.shutdown()
	}
}
