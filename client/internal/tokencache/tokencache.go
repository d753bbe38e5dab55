package tokencache

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/usertext"
)

// fileTokenAge is how long a token from a file is used before the file is read again.
const fileTokenAge = time.Minute

// tokens keeps the token in use, so that hundreds of streams do not ask the source hundreds of times.
type Cache struct {
	source func(context.Context) (string, error) // nil: current never changes
	file   bool                                  // the source is a file: somebody else renews it
	now    func() time.Time

	mu       sync.Mutex
	current  string    // guarded by mu; empty: ask the source
	fallback string    // guarded by mu; of a file that is read again: good enough if it cannot be
	rereadAt time.Time // guarded by mu; when a token from a file is read again
	expires  time.Time // guarded by mu; of the last token fetched, or zero if unknown
	renewAt  time.Time // guarded by mu; when refresh calls the source, or zero for never
}

// New returns a Cache that uses source if it is set, otherwise the file at path if it is set, otherwise static.
func New(source func(context.Context) (string, error), path, static string) *Cache {
	t := &Cache{now: time.Now}
	switch {
	case source != nil:
		t.source = source
	case path != "":
		t.file = true
		t.source = func(context.Context) (string, error) {
			return usertext.ReadValue(path)
		}
	default:
		t.current = static
	}
	return t
}

// renew reads a token from a file again, for a new connection.
func (t *Cache) Reload() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.invalidateFile()
}

// outdate has a token from a file read again. The lock is held.
func (t *Cache) invalidateFile() {
	if t.file && t.current != "" {
		t.fallback, t.current = t.current, ""
	}
}

// token returns the token to use.
func (t *Cache) Get(ctx context.Context) (string, error) {
	t.mu.Lock()
	if t.file && !t.now().Before(t.rereadAt) {
		t.invalidateFile()
	}
	current, fallback := t.current, t.fallback
	t.mu.Unlock()
	if current != "" {
		return current, nil
	}
	// Not under the lock: a source may take its time, and each caller has a context of its own.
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

// refuse says that a broker did not accept a token. It reports whether another one may be had.
func (t *Cache) Reject(token string) bool {
	if t.source == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == token {
		t.current = ""
	}
	if t.fallback == token {
		t.fallback = ""
	}
	return true
}

// tokenError is a failure of the application's token source.
type SourceError struct{ err error }

func (e *SourceError) Error() string { return "felix: token source: " + e.err.Error() }
func (e *SourceError) Unwrap() error { return e.err }

// refresh fetches a new token if one is due, and returns the current token or "". Unlike token, it leaves the current
// token available to other goroutines while the source runs.
func (t *Cache) Refresh(ctx context.Context) (string, error) {
	t.mu.Lock()
	current, due := t.current, t.file || !t.renewAt.IsZero() && !t.now().Before(t.renewAt)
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
	case t.file: // the file is probably being replaced; token reports it if that lasts
		err = nil
	default:
		t.renewAt = nextRenewal(t.now(), t.expires)
	}
	return t.current, err
}

// mayRecover reports whether a new stream can be expected to authenticate after credentials ended for the given reason.
func (t *Cache) MayRecover(reason string) bool {
	if !t.file {
		return t.source != nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return reason == wire.ReasonTokenExpired && t.now().Before(t.expires) // the file was read within renewEvery
}

// set makes token the current one. The caller holds mu.
func (t *Cache) set(token string) {
	if token != t.current {
		t.current, t.expires = token, expiryOf(token)
	}
	t.rereadAt, t.renewAt = t.now().Add(fileTokenAge), nextRenewal(t.now(), t.expires)
}

// nextRenewal returns when to call the token source, or zero for never. A source that keeps returning a cached token is
// called more often as the expiry approaches, and less often after it.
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

// expiryOf returns a JWT's unverified exp claim, or zero if there is none.
func expiryOf(token string) time.Time {
	var claims jwt.RegisteredClaims
	if _, _, err := jwt.NewParser().ParseUnverified(token, &claims); err != nil || claims.ExpiresAt == nil {
		return time.Time{}
	}
	return claims.ExpiresAt.Time
}
