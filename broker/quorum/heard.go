package quorum

import (
	"sync"
	"time"
)

// inboundConns tracks the connections that other servers have open to this one. A leader whose control
// connection closes has crashed or is about to reconnect, so its followers can start an election sooner.
type heard struct {
	mu   sync.Mutex
	open map[heardOn]*inbound
	lost map[Server]time.Time
}

type heardOn struct {
	from Server
	kind connKind
}

// maxDisconnected limits the number of servers recorded as disconnected.
const maxLost = 1024

// opened registers a connection and closes the previous one of the same server and kind, which the peer must
// have abandoned.
func (h *heard) opened(s Server, kind connKind, c *inbound) {
	h.mu.Lock()
	before := h.open[heardOn{s, kind}]
	h.open[heardOn{s, kind}] = c
	if kind == connControl {
		delete(h.lost, s)
	}
	h.mu.Unlock()
	if before != nil {
		before.close()
	}
}

func (h *heard) closed(s Server, kind connKind, c *inbound) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.open[heardOn{s, kind}] != c {
		return
	}
	delete(h.open, heardOn{s, kind})
	if kind == connControl {
		if len(h.lost) >= maxLost {
			clear(h.lost) // at worst this delays an election slightly
		}
		h.lost[s] = time.Now()
	}
}

// isDisconnected reports whether a server's control connection has closed and not been replaced.
func (h *heard) gone(s Server) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.lost[s].IsZero()
}
