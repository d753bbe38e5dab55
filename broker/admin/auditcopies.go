package admin

import (
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/base/ttlcache"
	"felix.dev/felix/internal/base/audit"
)

const (
	// copyPause is the time without a read after which the next read begins another copy.
	copyPause = time.Minute
	// copyReminder is the interval between the audit lines of a copy that never ends, such as a mirror's.
	copyReminder = time.Hour
	// maxCopies limits copyTracker to about 12 MiB. A forgotten copy only gets another line.
	maxCopies = 65536
)

// copyTracker groups the page reads of a backup or mirror into copies, so that each copy has one audit line instead of
// one for each page. The broker decides this itself, because a caller must not be able to avoid the line.
type copyTracker struct {
	mu sync.Mutex
	// audited is the time of each copy's last line, by a hash of the caller, its host and the stream's incarnation. Guarded by mu.
	audited *ttlcache.Cache[[sha256.Size]byte, time.Time]
}

func newCopyTracker() *copyTracker {
	return &copyTracker{audited: ttlcache.New[[sha256.Size]byte, time.Time](maxCopies)}
}

// needsLine records the read that e describes, and reports whether to write e.
func (t *copyTracker) needsLine(e *audit.Entry, incarnation string, now time.Time) bool {
	host, _, _ := net.SplitHostPort(e.Remote) // one copy uses several connections
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %q", e.Tenant, e.Subject, host, e.Object, incarnation))
	t.mu.Lock()
	defer t.mu.Unlock()
	last, continues := t.audited.Get(key, now)
	due := !continues || now.Sub(last) >= copyReminder
	if due {
		last = now
	}
	t.audited.Put(key, last, now.Add(copyPause))
	return due
}

// copyRequest is shardRequest for a route that returns a shard's records or state. A read that succeeds writes the audit
// line before the caller receives any data.
func (s *Server) copyRequest(slots *transferSlots, read func(http.ResponseWriter, *http.Request, ShardRef) error) func(http.ResponseWriter, *http.Request, Principal) error {
	return func(w http.ResponseWriter, r *http.Request, p Principal) error {
		audited := func(w http.ResponseWriter, r *http.Request, shard ShardRef) error {
			return read(observedWriter{w, func() { s.auditCopy(r, p, shard) }}, r, shard)
		}
		return shardRequest(slots, audited, auth.StreamSubscribe)(w, r, p)
	}
}

func (s *Server) auditCopy(r *http.Request, p Principal, shard ShardRef) {
	line := auditRecord{Entry: audit.Entry{
		Action: "stream.copy", Object: shard.Name.String(), Remote: r.RemoteAddr, Protocol: "admin", Result: audit.OK,
	}}
	line.setCaller(p)
	if s.copies.needsLine(&line.Entry, shard.Incarnation, time.Now()) {
		line.Write(r.Context(), s.cfg.Log)
	}
}

// observedWriter calls beforeWrite before it sends a part of the response's body.
type observedWriter struct {
	http.ResponseWriter

	beforeWrite func()
}

// Write implements http.ResponseWriter.
func (w observedWriter) Write(body []byte) (int, error) {
	w.beforeWrite()
	return w.ResponseWriter.Write(body)
}
