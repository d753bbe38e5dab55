package tcpmux

import (
	"os"
	"time"

	"github.com/quic-go/quic-go"
)

func (s *stream) Read(p []byte) (int, error) {
	c := s.conn
	c.mu.Lock()
	defer c.unlockAndFlush()
	for {
		deadline := s.readDeadline
		switch {
		case s.window.unread == 0 && s.readErr != nil:
			s.readDone = true
			s.retire()
			return 0, s.readErr
		case expired(deadline):
			return 0, os.ErrDeadlineExceeded
		case s.window.unread > 0 || len(p) == 0:
			n := s.buffer.read(p)
			s.returnCredit(int64(n))
			return n, nil
		}
		c.mu.Unlock()
		await(s.readable, nil, deadline)
		c.mu.Lock()
	}
}

func (s *stream) CancelRead(code quic.StreamErrorCode) {
	s.conn.mu.Lock()
	defer s.conn.unlockAndFlush()
	if s.readDone {
		return
	}
	if s.readErr == nil {
		s.conn.enqueue(frameStop, s.id, uint32(code))
	}
	s.readDone = true
	s.discard(s.resetError(code, false))
	s.retire()
}

// abortReceive handles a reset or the end of the connection. A client can still read the acknowledgements and records
// that have arrived. A server discards unread data, because the client may already be retrying those publishes on
// another stream. The caller holds mu.
func (s *stream) abortReceive(err error) {
	if s.conn.side == serverSide && !s.readDone {
		s.discard(err)
		return
	}
	s.endReceive(err)
}

// endReceive makes reads return err after the buffered data. The caller holds mu.
func (s *stream) endReceive(err error) {
	if s.readErr == nil {
		s.readErr = err
		s.conn.receiving.Add(-1)
		s.readable.notify()
	}
}

// discard drops the buffered data and makes reads return err. The caller holds mu.
func (s *stream) discard(err error) {
	s.endReceive(err)
	s.readErr, s.buffer = err, byteQueue{}
	s.returnCredit(s.window.unread)
	s.readable.notify()
}

func (s *stream) SetReadDeadline(t time.Time) error {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	s.readDeadline = t
	s.readable.notify()
	return nil
}
