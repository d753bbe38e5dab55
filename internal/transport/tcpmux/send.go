package tcpmux

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/quic-go/quic-go"
)

const (
	// On a connection with more than batchStreams streams, TryWriteAll queues up to batchBytes for a goroutine to send.
	// Delivering one record to many subscriptions then costs one system call.
	batchStreams = 8
	batchBytes   = 32 << 10
)

func (s *stream) Write(p []byte) (int, error) {
	written := 0
	for written < len(p) {
		n, err := s.writeFrame(p[written:])
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

// writeFrame sends a prefix of p as one frame. It waits for stream credit before it acquires Conn.turn, so that a
// stalled stream never blocks other streams.
func (s *stream) writeFrame(p []byte) (int, error) {
	c := s.conn
	hasTurn := false
	defer func() {
		if hasTurn {
			c.turn.notify()
		}
	}()
	for delay := time.Duration(0); ; {
		c.mu.Lock()
		credit, deadline, err := s.sendCredit, s.writeDeadline, s.writeErr
		c.mu.Unlock()
		switch {
		case err != nil:
			return 0, err
		case expired(deadline):
			return 0, os.ErrDeadlineExceeded
		case credit == 0:
			await(s.writable, nil, deadline)
		case !hasTurn:
			hasTurn = c.turn.poll() || await(s.writable, c.turn, deadline)
		case c.socket.direct.Queue.Full():
			delay = nextQueueCheck(delay)
			await(s.writable, nil, time.Now().Add(delay))
		default:
			if n := s.send(p, 1); n > 0 {
				return n, nil
			}
			await(s.writable, c.socket.drained, deadline)
		}
	}
}

// send transmits a prefix of p and returns its length. It returns 0 if fewer than atLeast bytes can be sent now. The
// caller holds Conn.turn.
func (s *stream) send(p []byte, atLeast int) int {
	c := s.conn
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	c.mu.Lock()
	n := s.reserve(atLeast, len(p))
	queued := c.queue
	c.queue = nil
	c.mu.Unlock()
	c.transmit(queued, s.id, p[:n])
	return n
}

// reserve takes credit for between atLeast and atMost bytes, or returns 0. The caller holds mu.
func (s *stream) reserve(atLeast, atMost int) int {
	c := s.conn
	n := min(int64(atMost), s.sendCredit, c.sendCredit, maxDataBytes)
	if n < int64(atLeast) || s.writeErr != nil || c.socket.congested.Load() {
		return 0
	}
	s.sendCredit -= n
	c.sendCredit -= n
	return int(n)
}

// TryWriteAll ignores the write deadline, as quic-go does.
func (s *stream) TryWriteAll(p []byte) error {
	c := s.conn
	if c.socket.direct.Queue.Full() || !c.turn.poll() {
		return quic.ErrWouldBlock
	}
	defer c.turn.notify()
	if queued, err := s.tryBatch(p); queued || err != nil {
		return err
	}
	if s.send(p, len(p)) < len(p) {
		return quic.ErrWouldBlock
	}
	return nil
}

// tryBatch queues p for a background flush, and reports whether it did. It does so only if the connection has more than
// batchStreams streams, the queue stays within batchBytes, and all of p can be sent now.
func (s *stream) tryBatch(p []byte) (bool, error) {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.streams) <= batchStreams || len(c.queue)+len(p) > batchBytes || s.reserve(len(p), len(p)) == 0 {
		return false, s.writeErr
	}
	c.enqueue(frameData, s.id, uint32(len(p)))
	c.queue = append(c.queue, p...)
	if !c.flushing {
		c.flushing = true
		c.flushers.Go(c.flush)
	}
	return true, nil
}

func (s *stream) Close() error {
	s.conn.mu.Lock()
	defer s.conn.unlockAndFlush()
	if s.writeErr == nil {
		s.conn.enqueue(frameFin, s.id, 0)
		s.endSend(quic.ErrStreamClosed)
	}
	if errors.Is(s.writeErr, quic.ErrStreamClosed) {
		return nil
	}
	return s.writeErr
}

// CancelWrite has no effect after Close, because the FIN has already been sent.
func (s *stream) CancelWrite(code quic.StreamErrorCode) {
	s.conn.mu.Lock()
	defer s.conn.unlockAndFlush()
	s.reset(code, false)
}

// reset aborts the sending side. The caller holds mu.
func (s *stream) reset(code quic.StreamErrorCode, remote bool) {
	if s.writeErr == nil {
		s.conn.enqueue(frameReset, s.id, uint32(code))
		s.endSend(s.resetError(code, remote))
	}
}

// endSend makes writes fail with err. The caller holds mu.
func (s *stream) endSend(err error) {
	if s.writeErr == nil {
		s.writeErr = err
		s.cancel(err)
		s.writable.notify()
		s.retire()
	}
}

func (s *stream) SetWriteDeadline(t time.Time) error {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	s.writeDeadline = t
	s.writable.notify()
	return nil
}

func (s *stream) Context() context.Context { return s.ctx }
