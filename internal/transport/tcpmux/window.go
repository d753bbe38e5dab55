package tcpmux

import (
	"math"
	"time"
)

// slowReaderThreshold is the time since the last credit grant after which creditDue treats a reader as slow.
const slowReaderThreshold = 100 * time.Millisecond

// minLongLinkRTT is the round-trip time from which a client's stream windows may grow.
const minLongLinkRTT = 5 * time.Millisecond

// window is the receiver's flow-control state for a stream or a connection. credit + unread <= size.
type window struct {
	size   int64
	credit int64 // bytes that the peer may still send
	unread int64 // bytes that have arrived and are still buffered
}

func newWindow(size int64) window { return window{size: size, credit: size} }

// receive records the arrival of n bytes. It returns false if they exceed the peer's credit.
func (w *window) receive(n int64) bool {
	if n > w.credit {
		return false
	}
	w.credit -= n
	w.unread += n
	return true
}

func (w *window) ungranted() int64 { return w.size - w.unread - w.credit }

// grant turns the free space into credit and returns the amount, which the caller must send to the peer.
func (w *window) grant() uint32 {
	n := min(w.ungranted(), math.MaxUint32)
	w.credit += n
	return uint32(n)
}

// updateWindow resizes the connection window and grants connection credit. The window doubles, up to MaxConnWindow, if
// the unread bytes or streamWindow exceed half of it. Credit is granted once the peer holds less than half of the free
// space. Unread data does not count as free space, so stalled streams do not block the others. The caller holds mu.
func (c *Conn) updateWindow(streamWindow int64) {
	w := &c.window
	delta := min(w.size, min(c.cfg.MaxConnWindow, maxCredit)-w.size)
	if delta > 0 && max(w.unread, streamWindow) > w.size/2 && c.err == nil {
		if allow := c.cfg.AllowWindowIncrease; allow == nil || allow(c, uint64(delta)) {
			w.size += delta
		}
	}
	if w.ungranted() > w.credit {
		c.enqueue(frameConnCredit, 0, w.grant())
	}
}

// limitsThroughput reports whether a stream's window is too small, which is the case if two grants fall within two round
// trips. A client buffers for many subscriptions, so it also requires a long link and a reader that keeps up.
func (w *window) limitsThroughput(side uint32, sinceGrant, rtt time.Duration) bool {
	return sinceGrant < 2*rtt && (side == serverSide || rtt >= minLongLinkRTT && w.unread < w.size/4)
}

// returnCredit frees the credit of n bytes that were read or discarded. A window that limits throughput doubles, up to
// MaxStreamWindow. The caller holds mu.
func (s *stream) returnCredit(n int64) {
	c, w := s.conn, &s.window
	w.unread -= n
	c.window.unread -= n
	if s.creditDue() {
		now := c.socket.age()
		if w.limitsThroughput(c.side, now-s.lastGrant, c.rtt) {
			w.size = max(w.size, min(2*w.size, c.cfg.MaxStreamWindow, c.window.size))
		}
		s.lastGrant = now
		c.enqueue(frameStreamCredit, s.id, w.grant())
	}
	c.updateWindow(w.size)
}

// creditDue reports whether to grant stream credit. Credit is granted after half a window was read, to save system
// calls. For a slow reader it is granted after a quarter, as in quic-go, so that write deadlines behave alike on TCP
// and QUIC.
func (s *stream) creditDue() bool {
	quarters := 4 * s.window.ungranted() / s.window.size
	return s.readErr == nil && (quarters >= 2 || quarters == 1 && s.conn.socket.age()-s.lastGrant >= slowReaderThreshold)
}
