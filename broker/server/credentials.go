package server

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	// credentialCheckEvery is the interval between checks for expired tokens and removed keys.
	credentialCheckEvery = time.Second
	// keepPrincipals is the number of recent authentications that a connection remembers.
	keepPrincipals = 8
)

// remember records an authentication, which can renew the connection's streams and subscriptions later.
func (c *connection) remember(p *auth.Principal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.principals, p) {
		c.principals = append([]*auth.Principal{p}, c.principals[:min(len(c.principals), keepPrincipals-1)]...)
	}
}

// successor returns the connection's most recent valid principal with the identity of ended, or nil if there is none.
func (c *connection) successor(ended *auth.Principal) *auth.Principal {
	c.mu.Lock()
	recent := c.principals
	c.mu.Unlock()
	for _, p := range recent {
		if p.Tenant == ended.Tenant && p.Subject == ended.Subject && p.Judged() == ended.Judged() && p.Ended() == "" {
			return p
		}
	}
	return nil
}

// checkCredentials ends the stream if its token is no longer valid and has no successor. Between two rounds of
// Server.checkCredentials it costs one atomic load.
func (s *session) checkCredentials() error {
	if s.credentialRound == s.srv.credentialRound.Load() {
		return nil
	}
	return s.recheckCredentials()
}

func (s *session) recheckCredentials() error {
	s.credentialRound = s.srv.credentialRound.Load()
	why := s.principal.Ended()
	if why == "" {
		return nil
	}
	if next := s.conn.successor(s.principal); next != nil {
		s.principal, s.routes = next, routes{} // the new token may grant less
		s.releaseGrants()
		return nil
	}
	s.conn.reportEnded(s.principal, why)
	return &fatalError{credentialsEnded(why)}
}

func credentialsEnded(why auth.Reason) *stream.Error {
	e := refuse(wire.CodeUnauthenticated, "the token has expired")
	e.Reason = wire.ReasonTokenExpired
	if why != auth.ReasonExpired {
		e.Reason, e.Message = wire.ReasonKeyRemoved, "the token's signing key is no longer trusted"
	}
	return e
}

func (c *connection) reportEnded(p *auth.Principal, why auth.Reason) {
	c.srv.m.Sessions.CredentialsEnded.Inc()
	c.srv.log.Info("access ended: the token expired or its key was removed", slog.String("remote", c.remote),
		slog.String("principal", principalLabel(p.Tenant, p.Subject)), slog.String("reason", string(why)))
}

// subscriber is the credential of an open subscription.
type subscriber struct {
	sub       *stream.Subscription
	object    wire.Target
	principal *auth.Principal // owned by Server.checkCredentials once registered
}

// watchCredentials ends sub when the session's credentials end. The caller must call stop after the subscription.
func (s *session) watchCredentials(sub *stream.Subscription, object wire.Target) (stop func()) {
	c, w := s.conn, &subscriber{sub, object, s.principal}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.subscribers == nil {
		c.subscribers = make(map[*subscriber]struct{})
	}
	c.subscribers[w] = struct{}{}
	return func() { c.forgetSubscriber(w) }
}

func (c *connection) forgetSubscriber(w *subscriber) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.subscribers, w)
}

// enforceCredentials runs checkCredentials periodically until ctx ends.
func (s *Server) enforceCredentials(ctx context.Context) {
	tick := time.NewTicker(credentialCheckEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			s.checkCredentials()
		}
	}
}

// checkCredentials renews or ends subscriptions, and makes each session check its token at its next frame.
func (s *Server) checkCredentials() {
	s.credentialRound.Add(1)
	var subscribers []*subscriber
	for _, c := range s.open() {
		c.mu.Lock()
		subscribers = slices.AppendSeq(subscribers[:0], maps.Keys(c.subscribers))
		c.mu.Unlock()
		for _, w := range subscribers {
			if why := w.principal.Ended(); why != "" {
				c.renewOrEnd(w, why)
			}
		}
	}
}

func (w *subscriber) permitted(ctx context.Context, p *auth.Principal) bool {
	d, err := decideTarget(ctx, p, readAction(&w.object), &w.object)
	return err == nil && d.Allowed
}

func (c *connection) renewOrEnd(w *subscriber, why auth.Reason) {
	// refreshGrants keeps checking the permissions that an external authorizer decides.
	next := c.successor(w.principal)
	if next.Judged() || next != nil && w.permitted(c.ctx, next) {
		w.principal = next
		return
	}
	c.forgetSubscriber(w)
	c.reportEnded(w.principal, why)
	// Every client resubscribes after a reset. It then continues with a new token or receives a typed error.
	w.sub.Stop(stream.EndForbidden)
}
