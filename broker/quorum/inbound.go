package quorum

import (
	"sync"
	"time"
)

// inboundConns tracks the connections that other servers have open to this one. A closed control connection suggests
// that the leader has crashed, so its followers start an election sooner.
type inboundConns struct {
	mu           sync.Mutex
	open         map[inboundKey]*inbound
	disconnected map[Server]time.Time
}

type inboundKey struct {
	from Server
	kind connKind
}

// maxDisconnected limits the servers recorded as disconnected. At the limit, all of them are forgotten.
const maxDisconnected = 1024

// register records a connection and closes the previous connection of the same server and kind. That is safe, because a
// peer dials again only after it has abandoned its previous connection.
func (h *inboundConns) register(s Server, kind connKind, c *inbound) {
	h.mu.Lock()
	before := h.open[inboundKey{s, kind}]
	h.open[inboundKey{s, kind}] = c
	if kind == connControl {
		delete(h.disconnected, s)
	}
	h.mu.Unlock()
	if before != nil {
		before.close()
	}
}

func (h *inboundConns) unregister(s Server, kind connKind, c *inbound) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.open[inboundKey{s, kind}] != c {
		return
	}
	delete(h.open, inboundKey{s, kind})
	if kind == connControl {
		if len(h.disconnected) >= maxDisconnected {
			clear(h.disconnected) // forgetting a disconnect at worst delays an election slightly
		}
		h.disconnected[s] = time.Now()
	}
}

// isDisconnected reports whether a server's control connection has closed and not been replaced.
func (h *inboundConns) isDisconnected(s Server) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.disconnected[s].IsZero()
}
