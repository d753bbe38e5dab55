package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"felix.dev/felix/internal/usertext"
)

// fileTokenAge is how long a token from a file is used before the file is read again.
const fileTokenAge = time.Minute

// tokens keeps the token in use, so that hundreds of streams do not ask the source hundreds of times.
type tokens struct {
	source func(context.Context) (string, error) // nil: current never changes
	file   bool                                  // the source is a file: somebody else renews it
	now    func() time.Time

	mu      sync.Mutex
	current string    // guarded by mu; empty: ask the source
	spare   string    // guarded by mu; of a file that is read again: good enough if it cannot be
	until   time.Time // guarded by mu; when a token from a file is read again
	expires time.Time // guarded by mu; of the last token fetched, or zero if unknown
	renewAt time.Time // guarded by mu; when refresh calls the source, or zero for never
}

func newTokens(cfg *Config) *tokens {
	t := &tokens{now: time.Now}
	switch {
	case cfg.TokenSource != nil:
		t.source = cfg.TokenSource
	case cfg.TokenFile != "":
		t.file = true
		t.source = func(context.Context) (string, error) {
			return usertext.ReadValue(cfg.TokenFile)
		}
	default:
		t.current = cfg.Token
	}
	return t
}

// renew reads a token from a file again, for a new connection.
func (t *tokens) renew() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.outdate()
}

// outdate has a token from a file read again. The lock is held.
func (t *tokens) outdate() {
	if t.file && t.current != "" {
		t.spare, t.current = t.current, ""
	}
}

// token returns the token to use.
func (t *tokens) token(ctx context.Context) (string, error) {
	t.mu.Lock()
	if t.file && !t.now().Before(t.until) {
		t.outdate()
	}
	current, spare := t.current, t.spare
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
		if spare == "" {
			return "", &tokenError{err}
		}
		fresh = spare
	}
	t.mu.Lock()
	t.set(fresh)
	t.mu.Unlock()
	return fresh, nil
}

// refuse says that a broker did not accept a token. It reports whether another one may be had.
func (t *tokens) refuse(token string) bool {
	if t.source == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == token {
		t.current = ""
	}
	if t.spare == token {
		t.spare = ""
	}
	return true
}

// tokenError is a failure of the application's token source.
type tokenError struct{ err error }

func (e *tokenError) Error() string { return "felix: token source: " + e.err.Error() }
func (e *tokenError) Unwrap() error { return e.err }
