package service

import (
	"context"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Renew is like Authenticate, but may be called repeatedly. Later tokens must have the identity of the first. After an
// error the session keeps its principal.
func (s *Session) Renew(tenant, token string) *stream.Error {
	old := s.principal
	if old == nil {
		return s.Authenticate(tenant, token)
	}
	ctx, cancel := context.WithTimeout(s.conn.ctx, s.svc.AuthTimeout)
	defer cancel()
	p, err := s.conn.verifyToken(ctx, tenant, token)
	if err != nil {
		return s.tokenError(err)
	}
	s.svc.Metrics.Sessions.Auth.With(metrics.AuthOK).Inc()
	if p.Tenant != old.Tenant || p.Subject != old.Subject || p.Judged() != old.Judged() {
		return Errorf(wire.CodeForbidden, "the new token has another tenant or subject; open a new connection for it")
	}
	s.conn.addPrincipal(p)
	s.setPrincipal(p)
	s.routes = routeCache{}
	s.releaseGrants()
	return nil
}

// CredentialsEnded returns the error for a token that is no longer valid.
func CredentialsEnded(reason auth.Reason) *stream.Error { return credentialsEnded(reason) }
