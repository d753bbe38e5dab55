package kubeauth

import (
	"context"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/auth"
)

// credential is the token of one principal. It repeats the token's review while the principal is in use, so that
// deleting a ServiceAccount, or the pod or Secret to which the token is bound, ends the access of open sessions.
type credential struct {
	authenticator *Authenticator
	token         string
	expires       time.Time // zero if the token does not expire
	status        atomic.Pointer[tokenStatus]
}

// tokenStatus is the immutable result of a token's last conclusive review.
type tokenStatus struct {
	revoked bool
	until   time.Time     // when the next review is due; zero if there is none
	pending chan struct{} // if not nil, closed when a review in progress has replaced this status
}

// expiring reports whether the API server, whose clock may be ahead, could reject the token because of its age. Such a
// rejection revokes nothing, because a broker can be configured to keep the sessions of expired tokens.
func (c *credential) expiring(now time.Time) bool {
	return !c.expires.IsZero() && !now.Before(c.expires.Add(-clockSkew))
}

// current returns the last status without blocking, and starts a review if one is due.
func (c *credential) current() *tokenStatus {
	a, last := c.authenticator, c.status.Load()
	now := a.cfg.Now()
	if last.pending != nil || last.until.IsZero() || now.Before(last.until) {
		return last
	}
	if c.expiring(now) {
		c.status.CompareAndSwap(last, &tokenStatus{revoked: last.revoked})
		return c.status.Load()
	}
	waiting := &tokenStatus{revoked: last.revoked, until: now.Add(renewInterval), pending: make(chan struct{})}
	if c.status.CompareAndSwap(last, waiting) {
		finish := func(next *tokenStatus) {
			c.status.Store(next)
			close(waiting.pending)
		}
		unchanged := &tokenStatus{revoked: last.revoked, until: waiting.until}
		if !a.startReview(a.sessionQueue, func(ctx context.Context) { finish(c.review(ctx, unchanged)) }) {
			finish(unchanged)
		}
	}
	return c.status.Load()
}

// review returns the token's status according to the cache or the API server, or unchanged if the review fails.
func (c *credential) review(ctx context.Context, unchanged *tokenStatus) *tokenStatus {
	a := c.authenticator
	select { // sessions whose tokens have left the cache must not fill the queue of new tokens
	case a.sessionQueue.inFlight <- struct{}{}:
		defer func() { <-a.sessionQueue.inFlight }()
	case <-ctx.Done():
		return unchanged
	}
	result := a.tokenResult(ctx, c.token, c.expires)
	if result.err != nil || !result.allowed && result.value.rejectedForAge {
		return unchanged
	}
	return &tokenStatus{revoked: !result.allowed, until: result.until}
}

// revoked implements auth.Lifetime.Revoked.
func (c *credential) revoked() bool { return c.current().revoked }

// await is like current, but waits briefly for a review in progress. A session that was idle would otherwise pass one
// more check with a revoked token.
func (c *credential) await(ctx context.Context) *tokenStatus {
	if s := c.current(); s.pending != nil {
		select {
		case <-s.pending:
		case <-time.After(unresponsiveWait):
		case <-ctx.Done():
		}
	}
	return c.status.Load()
}

// decide returns whether the token is still accepted and its user has any of the verbs.
func (j *authorizer) decide(ctx context.Context, verbs []string, resource, namespace, object string) (auth.Decision, error) {
	if token := j.credential.await(ctx); token.revoked {
		return auth.Decision{Until: token.until}, nil
	}
	return j.authenticator.decideAny(ctx, j.user, verbs, resource, namespace, object)
}
