package tcpmux

import (
	"cmp"
	"errors"
	"io"
	"net"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/internal/transport/rawio"
	"felix.dev/felix/internal/transport/sockerr"
)

// lostError reports a connection that ended without a CLOSE frame. It does not wrap its cause: callers would mistake
// io.EOF for a stream's FIN, and a timeout for a stream's deadline.
type lostError struct{ cause error }

func (e *lostError) Error() string { return "TCP connection lost: " + e.cause.Error() }

// Is matches net.ErrClosed, like quic-go's connection errors.
func (e *lostError) Is(target error) bool { return target == net.ErrClosed }

// DroppedByPeer reports whether err ended a connection because the peer's socket was closed or reset.
func DroppedByPeer(err error) bool {
	lost, ok := errors.AsType[*lostError](err)
	return ok && (errors.Is(lost.cause, io.EOF) || errors.Is(lost.cause, io.ErrUnexpectedEOF) ||
		sockerr.Reset(lost.cause) || sockerr.BrokenPipe(lost.cause))
}

func (c *Conn) lostErr(err error) error { return &lostError{cmp.Or(c.socket.writeError(), err)} }

// errParked ends the goroutine of the read loop while the connection stays open.
var errParked = errors.New("the connection is parked")

// readLoop reads until the connection ends or is parked.
func (c *Conn) readLoop(quiet bool) {
	if err := c.readFrames(quiet); !errors.Is(err, errParked) {
		c.fail(err, nil)
		c.release()
	}
}

// isQuiet reports whether the frame after h is likely to be a long way off. That is so for a client that has no stream
// to send data on, such as a subscriber, unless it is returning credit for a high rate of records.
func (c *Conn) isQuiet(h header) bool {
	return c.side == serverSide && c.receiving.Load() == 0 && h.typ != frameStreamCredit && h.typ != frameConnCredit
}

// readHeader reads the next frame header. If none has arrived on a quiet connection, it parks the connection and
// returns errParked. The read loop then continues on a new goroutine.
func (c *Conn) readHeader(buf *[headerLen]byte, quiet bool) error {
	reader := &c.socket.reader
	reader.NoWait = quiet
	n, err := c.secure.Read(buf[:])
	reader.NoWait = false
	wouldBlock := errors.Is(err, rawio.ErrWouldBlock)
	if n == 0 && wouldBlock {
		releaseReadBuffers(c.secure)
		if reader.Park(func() { c.readLoop(true) }) {
			return errParked
		}
	}
	if n > 0 || err == nil || wouldBlock {
		_, err = io.ReadFull(c.secure, buf[n:])
	}
	if err != nil {
		return c.lostErr(err)
	}
	return nil
}

// readFrames dispatches frames until the socket fails, the peer closes the connection or violates the protocol, or the
// connection is parked. After a local close, it discards the frames.
func (c *Conn) readFrames(quiet bool) error {
	var buf [headerLen]byte
	for {
		err := c.readHeader(&buf, quiet)
		if err != nil {
			return err
		}
		h := parseHeader(&buf)
		switch h.typ {
		case frameData:
			err = c.readData(h)
		case frameClose:
			err = c.readClose(h)
		case framePing:
			c.sendLiveness(framePong)
			c.postponeIdleCheck()
		case framePong:
			c.peer.heartbeatMillis = max(c.peer.heartbeatMillis, int64(h.value))
			c.postponeIdleCheck()
		case frameOpen:
			err = c.handleControl(h)
			c.dispatch(kindOf(h.id))
		default:
			err = c.handleControl(h)
		}
		if err != nil {
			return err
		}
		quiet = c.isQuiet(h)
	}
}

func (c *Conn) readData(h header) error {
	if h.value == 0 || h.value > maxDataBytes {
		return protocolViolation("DATA frame of %d bytes", h.value)
	}
	record := recordPool.get()
	defer recordPool.Put(record)
	for left := int(h.value); left > 0; {
		n, err := io.ReadAtLeast(c.secure, record[:min(left, recordBytes)], 1)
		if err != nil {
			return c.lostErr(err)
		}
		left -= n
		if err := c.deliver(h.id, record[:n]); err != nil {
			return err
		}
		if c.socket.since(&c.socket.lastWrite) >= c.peer.heartbeat() {
			c.sendLiveness(framePong)
		}
	}
	return nil
}

func (c *Conn) deliver(id uint32, p []byte) error {
	c.mu.Lock()
	defer c.unlockAndFlush()
	if c.err != nil {
		return nil // the connection has ended; discard frames until the peer closes the socket
	}
	n := int64(len(p))
	switch s := c.streams[id]; {
	case !c.wasOpened(id) || !c.receivesOn(id):
		return protocolViolation("DATA frame on invalid stream %d", id)
	case !c.window.receive(n):
		return protocolViolation("DATA frame exceeds the connection's credit")
	case s == nil || s.readErr != nil: // discard data that the peer sent before it received our STOP frame
		c.window.unread -= n
	case !s.window.receive(n):
		return protocolViolation("DATA frame exceeds the credit of stream %d", id)
	default:
		s.buffer.write(p)
		s.readable.notify()
	}
	c.updateWindow(0)
	return nil
}

func (c *Conn) wasOpened(id uint32) bool { return id < c.nextID[id%idStep] }

func (c *Conn) readClose(h header) error {
	if h.value > maxReasonBytes {
		return protocolViolation("CLOSE reason of %d bytes", h.value)
	}
	reason := make([]byte, h.value)
	if _, err := io.ReadFull(c.secure, reason); err != nil {
		return c.lostErr(err)
	}
	return &quic.ApplicationError{Remote: true, ErrorCode: quic.ApplicationErrorCode(h.id), ErrorMessage: string(reason)}
}

func (c *Conn) handleControl(h header) error {
	c.mu.Lock()
	defer c.unlockAndFlush()
	if c.err != nil {
		return nil // the connection has ended; discard frames until the peer closes the socket
	}
	switch h.typ {
	case frameOpen:
		return c.handleOpen(h.id)
	case frameConnCredit:
		return addCredit(&c.sendCredit, h.value, c.socket.drained) // a writer without connection credit waits on drained
	case frameOpenCredit:
		if h.id > uni {
			return protocolViolation("unknown stream kind %d", h.id)
		}
		return addCredit(&c.kinds[h.id].credit, h.value, c.kinds[h.id].openable)
	case frameFin, frameReset:
		return c.handleStreamControl(h, c.receivesOn(h.id))
	case frameStop, frameStreamCredit:
		return c.handleStreamControl(h, c.sendsOn(h.id))
	default:
		return protocolViolation("unknown frame type %d", h.typ)
	}
}

func (c *Conn) handleOpen(id uint32) error {
	k := &c.kinds[kindOf(id)]
	if initiatorOf(id) == c.side || id != c.nextID[id%idStep] || id > maxID {
		return protocolViolation("stream %d opened out of order", id)
	}
	if k.peerCredit <= 0 {
		return protocolViolation("stream %d exceeds the stream limit", id)
	}
	k.peerCredit--
	k.incoming = append(k.incoming, c.newStream(id))
	k.acceptable.notify()
	return nil
}

func (c *Conn) handleStreamControl(h header, validDirection bool) error {
	switch s := c.streams[h.id]; {
	case !validDirection || !c.wasOpened(h.id):
		return protocolViolation("frame type %d on invalid stream %d", h.typ, h.id)
	case s == nil: // the stream ended while the frame was in flight
	case h.typ == frameFin:
		s.endReceive(io.EOF)
	case h.typ == frameReset:
		s.abortReceive(s.resetError(quic.StreamErrorCode(h.value), true))
	case h.typ == frameStop:
		s.reset(quic.StreamErrorCode(h.value), true)
	default:
		return addCredit(&s.sendCredit, h.value, s.writable)
	}
	return nil
}

// addCredit adds n to a credit balance. It wakes the waiter only if the balance was 0. A needless wake-up would cost a
// stream its position among the streams that wait for Conn.turn.
func addCredit(balance *int64, n uint32, waiter signal) error {
	if *balance == 0 {
		waiter.notify()
	}
	if *balance += int64(n); *balance > maxCredit {
		return protocolViolation("credit exceeds %d", int64(maxCredit))
	}
	return nil
}
