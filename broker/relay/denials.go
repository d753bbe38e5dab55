package relay

import (
	"log/slog"
	"sync"
	"time"

	"felix.dev/felix/broker/stream"
)

// A relay logs each distinct denial once per denialLogInterval, and at most maxLoggedDenials of them in that time.
const (
	denialLogInterval = time.Minute
	maxLoggedDenials  = 16
)

// denialLog limits the warnings about permissions that the relay lacks upstream, because clients repeat their requests.
type denialLog struct {
	mu     sync.Mutex
	until  time.Time
	logged map[string]bool
}

func (l *denialLog) allow(message string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); !now.Before(l.until) {
		l.until, l.logged = now.Add(denialLogInterval), make(map[string]bool)
	}
	if l.logged[message] || len(l.logged) >= maxLoggedDenials {
		return false
	}
	l.logged[message] = true
	return true
}

// asDenial returns the error for clients if err means that the relay lacks a permission upstream, and otherwise nil.
func (r *Relay) asDenial(err error) *stream.Error {
	if err == nil {
		return nil
	}
	if e := r.toStreamError(err); e.IsUpstreamDenial() {
		return e
	}
	return nil
}

// logDenial logs a warning if err means that the relay lacks a permission upstream.
func (r *Relay) logDenial(tenant string, err error) {
	if e := r.asDenial(err); e != nil && r.denials.allow(e.Message) {
		r.cfg.Log.Warn("upstream denied a request of the relay", slog.String("tenant", tenant), slog.String("error", e.Message))
	}
}
