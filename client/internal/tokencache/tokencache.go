package tokencache

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/text/usertext"
)

// fileTokenAge is how long a token from a file is used before the file is read again.
const fileTokenAge = time.Minute

// revokedTokenAge is the least time between calls of a token source whose tokens are revoked.
const revokedTokenAge = time.Second

// Cache stores a client's current token. It is safe for concurrent use.
type Cache struct {
	source   func(context.Context) (string, error) // nil for a static token
	fromFile bool                                  // the source reads a file that another process renews
	now      func() time.Time

	mu       sync.Mutex
	current  string    // guarded by mu; empty if the source must be called
	fallback string    // guarded by mu; the file's previous token, used if the file is unreadable
	rereadAt time.Time // guarded by mu; when the token file is read again
	expires  time.Time // guarded by mu; expiry of the last token fetched, or zero if unknown
	renewAt  time.Time // guarded by mu; when Refresh calls the source, or zero for never

	rejectedExpiry time.Time // guarded by mu; see RejectedExpiry
	mayHaveExpired bool      // guarded by mu; see AwaitsRenewal
	replacedAt     time.Time // guarded by mu; when RejectRevoked last discarded a token
	everAccepted   bool      // guarded by mu
}

// New returns a Cache that uses the first of these that is set: the source function, the file path, the static token.
func New(source func(context.Context) (string, error), path, static string) *Cache {
	t := &Cache{now: time.Now}
	switch {
	case source != nil:
		t.source = source
	case path != "":
		t.fromFile = true
		t.source = func(context.Context) (string, error) {
			return usertext.ReadValue(path)
		}
	default:
		t.current = static
	}
	return t
}

// Reload causes the next Get to read the token file, if there is one. The client calls it for each new connection.
func (t *Cache) Reload() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.invalidateFile()
}

// invalidateFile makes Get reread the token file, and keeps the current token as the fallback. The caller holds mu.
func (t *Cache) invalidateFile() {
	if t.fromFile && t.current != "" {
		t.fallback, t.current = t.current, ""
	}
}

// Get returns the current token, and calls the source if there is none. It rereads a token file after fileTokenAge.
func (t *Cache) Get(ctx context.Context) (string, error) {
	t.mu.Lock()
	if t.fromFile && !t.now().Before(t.rereadAt) {
		t.invalidateFile()
	}
	current, fallback := t.current, t.fallback
	t.mu.Unlock()
	if current != "" {
		return current, nil
	}
	// The lock is released, because the source may be slow and each caller has its own context.
	fresh, err := t.source(ctx)
	if err == nil && fresh == "" {
		err = errors.New("returned an empty token")
	}
	if err != nil {
		if fallback == "" {
			return "", &SourceError{err}
		}
		fresh = fallback
	}
	t.mu.Lock()
	t.set(fresh)
	t.mu.Unlock()
	return fresh, nil
}

// Reject discards a token that a broker rejected. It reports whether there is a source for another token.
func (t *Cache) Reject(token string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	issued, expires := validityOf(token)
	if t.rejectedExpiry = expires; t.now().Before(expires) {
		t.rejectedExpiry = time.Time{}
	}
	t.mayHaveExpired = !expires.IsZero() && (t.everAccepted || !t.now().Before(expires) || t.now().Before(issued))
	if !t.Renewable() {
		return false
	}
	if t.current == token {
		t.current = ""
	}
	if t.fallback == token {
		t.fallback = ""
	}
	return true
}

// RejectRevoked is like Reject for a revoked token. It discards a source's token at most once in revokedTokenAge, because
// the next token is often revoked too, and each of the client's subscriptions and requests would ask for another.
func (t *Cache) RejectRevoked(token string) bool {
	t.mu.Lock()
	limited := !t.fromFile && t.current == token
	tooSoon := limited && t.now().Sub(t.replacedAt) < revokedTokenAge
	if limited && !tooSoon {
		t.replacedAt = t.now()
	}
	t.mu.Unlock()
	return !tooSoon && t.Reject(token)
}

// Accept records that a broker has accepted a token.
func (t *Cache) Accept() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.everAccepted = true
}

// AwaitsRenewal reports whether the last rejected token may have expired and can be replaced. Brokers do not reveal why
// they reject a token, and the local clock may be behind. A token that looks valid therefore counts too if it was
// issued in the future, or if an earlier success shows that the client is configured correctly.
func (t *Cache) AwaitsRenewal() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.Renewable() && t.mayHaveExpired
}

// Renewable reports whether there is a token source or file.
func (t *Cache) Renewable() bool { return t.source != nil }

// RejectedExpiry returns the expiry of the last rejected token, or zero if that token had not expired.
func (t *Cache) RejectedExpiry() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.rejectedExpiry
}

// SourceError is a failure of the token source or file.
type SourceError struct{ err error }

func (e *SourceError) Error() string { return "felix: token source: " + e.err.Error() }
func (e *SourceError) Unwrap() error { return e.err }

// Refresh fetches a new token if one is due, and returns the current token or "". Unlike Get, it leaves the current
// token available to other goroutines while the source runs.
func (t *Cache) Refresh(ctx context.Context) (string, error) {
	t.mu.Lock()
	current, due := t.current, t.fromFile || !t.renewAt.IsZero() && !t.now().Before(t.renewAt)
	t.mu.Unlock()
	if !due {
		return current, nil
	}
	fresh, err := t.source(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.current != current: // another goroutine has replaced it
	case err == nil && fresh != "":
		t.set(fresh)
	case t.fromFile: // the file is probably being replaced; Get reports a lasting failure
		err = nil
	default:
		t.renewAt = nextRenewal(t.now(), t.expires)
	}
	return t.current, err
}

// MayRecover reports whether a new stream is likely to authenticate after a broker ended a stream with the given
// reason, such as an expired token.
func (t *Cache) MayRecover(reason string) bool {
	if !t.fromFile {
		return t.source != nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return reason == wire.ReasonTokenExpired && t.now().Before(t.expires) // the client calls Refresh every second
}

// set makes token the current one. The caller holds mu.
func (t *Cache) set(token string) {
	if token != t.current {
		t.current = token
		_, t.expires = validityOf(token)
	}
	t.rereadAt, t.renewAt = t.now().Add(fileTokenAge), nextRenewal(t.now(), t.expires)
}

// nextRenewal returns when to call the token source, or zero for never. A source that keeps returning a cached token is
// called more often as the expiry approaches, and less often after the expiry.
func nextRenewal(now, expires time.Time) time.Time {
	if expires.IsZero() {
		return time.Time{}
	}
	left := expires.Sub(now)
	if left < 0 {
		return now.Add(min(-left/2, time.Minute))
	}
	return now.Add(left / 4 * 3)
}

// validityOf returns a JWT's unverified iat and exp claims. A missing claim is zero.
func validityOf(token string) (issued, expires time.Time) {
	var claims jwt.RegisteredClaims
	if _, _, err := jwt.NewParser().ParseUnverified(strings.TrimSpace(token), &claims); err != nil {
		return issued, expires
	}
	if claims.IssuedAt != nil {
		issued = claims.IssuedAt.Time
	}
	if claims.ExpiresAt != nil {
		expires = claims.ExpiresAt.Time
	}
	return issued, expires
}
