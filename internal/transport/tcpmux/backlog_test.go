package tcpmux

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
)

func TestBacklogIsReportedUntilItIsSentOrDiscarded(t *testing.T) {
	for _, read := range []bool{true, false} {
		ours, theirs := net.Pipe()
		var backlog atomic.Int64
		s := newSocket(ours)
		s.onBacklog = func(change int64) { backlog.Add(change) }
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
