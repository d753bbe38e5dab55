package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"felix.dev/felix/broker/wire"
)

// renewEvery is the interval at which the client reads its token file and presents a new token to its brokers.
const renewEvery = time.Second

// renewTokens replaces the token before it expires and authenticates each connection with the new one. The broker then
// moves the connection's publishers and subscriptions to that token. It runs until the client is closed.
func (c *Client) renewTokens() {
	tick := time.NewTicker(renewEvery)
	defer tick.Stop()
	for {
		select {
		case <-c.life.Done():
			return
		case <-tick.C:
		}
		ctx, cancel := context.WithTimeout(c.life, c.cfg.RequestTimeout)
		token, err := c.tokens.refresh(ctx)
		cancel()
		if err != nil && c.life.Err() == nil {
			c.log.Warn("failed to renew the token; using the previous one", "error", err)
		}
		c.pool.mu.Lock()
		conns := slices.Clone(c.pool.conns)
		c.pool.mu.Unlock()
		var presenting sync.WaitGroup
		for _, cn := range conns {
			if last := cn.token.Load(); token != "" && (last == nil || *last != token) {
				presenting.Go(cn.presentToken)
			}
		}
		presenting.Wait()
	}
}

func (cn *conn) presentToken() {
	ctx, cancel := cn.requestContext(cn.client.life)
	defer cancel()
	st, _, err := cn.authenticated(ctx)
	if err != nil {
		cn.client.log.Debug("failed to present a renewed token", "broker", cn.addr, "error", err)
		return
	}
	st.drop()
}

// refresh fetches a new token if one is due, and returns the current token or "". Unlike token, it leaves the current
// token available to other goroutines while the source runs.
func (t *tokens) refresh(ctx context.Context) (string, error) {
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
func (t *tokens) mayRecover(reason string) bool {
	if !t.file {
		return t.source != nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return reason == wire.ReasonTokenExpired && t.now().Before(t.expires) // the file was read within renewEvery
}

// set makes token the current one. The caller holds mu.
func (t *tokens) set(token string) {
	if token != t.current {
		t.current, t.expires = token, expiryOf(token)
	}
	t.until, t.renewAt = t.now().Add(fileTokenAge), nextRenewal(t.now(), t.expires)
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

// credentialsEnded returns the error with which a broker ended a stream whose token is no longer valid, or nil. The
// stream's unanswered publishes were not stored.
func credentialsEnded(err error) *Error {
	e, ok := errors.AsType[*Error](err)
	if ok && e.Code == wire.CodeUnauthenticated && (e.Reason == wire.ReasonTokenExpired || e.Reason == wire.ReasonKeyRemoved) {
		return e
	}
	return nil
}

// settleUnread settles the batches that the broker discarded when the stream's credentials ended. The lock is held.
func (q *publishQueue) settleUnread(ended Error) {
	if q.p.client.tokens.mayRecover(ended.Reason) {
		ended.Retry = wire.RetryNow // the next stream fetches a new token
	}
	for _, b := range q.unfinished(q.next) {
		switch {
		case !q.p.cfg.resends():
			q.finish(b, &ended)
		case b.sent == 1 && !b.numbered:
			b.sent = 0
		}
	}
}
