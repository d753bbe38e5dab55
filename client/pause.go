package client

import (
	"felix.dev/felix/internal/transport"
)

// pauseWatch detects an unusually long pause in received packets. A subscriber sends only acknowledgements, so without
// a probe it would not test its broker until the next keep-alive. Steady traffic of any rate causes no probes. Durations
// are counted in calls to unusual.
type pauseWatch struct {
	received uint64
	length   int // of the current pause
	usual    int // decaying maximum of earlier pauses
}

// unusual returns true at most once per pause.
func (w *pauseWatch) unusual(received uint64) bool {
	if received != w.received {
		*w = pauseWatch{received: received, usual: max(w.length, w.usual*3/4)}
		return false
	}
	w.length++
	return w.length == 2*(w.usual+1)
}

// sendProbe sends a packet that the broker must acknowledge. quic-go cannot send a PING on request, so it is an empty stream.
func sendProbe(link transport.QUIC) (sent bool) {
	s, err := link.Conn.OpenStream()
	if err != nil {
		return false
	}
	s.CancelRead(0)
	return s.Close() == nil
}

// canMoveSubscribers reports whether cn has subscriptions and another broker is known.
func (p *pool) canMoveSubscribers(cn *conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return cn.subs > 0 && p.book.other(cn.addr) != ""
}
