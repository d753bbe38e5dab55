package service

import (
	"context"
	"errors"
	"log/slog"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// peerPermissions are granted to other brokers, which authorize their own clients before forwarding requests.
var peerPermissions = []string{"stream.subscribe:*", "stream.publish:*", "stream.manage:*", "cache.read:*", "cache.write:*"}

// Session is one sequence of requests under one principal. Its operations require Authenticate or Assume first.
type Session struct {
	// Offer lists the optional fields that the client understands. It must not change after the first request.
	Offer wire.Offer
	// StoreKeys stores the routing key of a publish with each of its records, unless they carry their own metadata.
	StoreKeys bool
	// ProtocolChecksCredentials is set by a protocol that calls CheckCredentials before every request and ends the
	// session if that fails. Operations then skip their own check, whose failure would leave the session open.
	ProtocolChecksCredentials bool
	// ProtocolNamesMemberStreams is set by a protocol that takes wire.KafkaGroup.Granted from the coordinator's responses
	// and never from the client.
	ProtocolNamesMemberStreams bool
	// Wait limits how long the current request waits for capacity.
	Wait WaitBudget
	// Interrupt is set by the protocol. It aborts a read in progress in Receive, and may be called from any goroutine.
	Interrupt func()

	svc       *Service
	conn      *Conn
	principal *auth.Principal // nil until authenticated
	home      *tenant         // the principal's home tenant; nil until authenticated, then constant
	tenant    *tenant         // the tenant that requests address; nil until a request is authorized

	reservedBytes   int64 // memory that reserveMemory has charged
	routes          routeCache
	grants          map[stream.Name]*grant // publish grants; nil without an external authorizer
	undecided       []undecidedPermission  // the last ones that the authorizer failed to decide, oldest first
	memberDenials   []stream.Name          // streams whose last review denied a Kafka group member, oldest first
	credentialRound uint64                 // Service.credentialRound (a count of periodic checks) at the last token check
	revocation      *RevocationWatch       // nil unless Config.KeepExpiredSessions is set
	fence           *publishFence          // nil until SetPublisherEpoch
	publisherEpoch  uint64
}

// NewSession returns an unauthenticated session. The caller must close it, and must not copy it after first use.
func (c *Conn) NewSession() Session {
	return Session{svc: c.svc, conn: c, Wait: WaitBudget{limit: c.svc.PublishIngressWait, canceled: c.ctx.Done(), blocked: &c.svc.blocked}}
}

// Close releases the session's publish grants. Its subscriptions continue.
func (s *Session) Close() {
	s.Wait.stop()
	s.revocation.Stop()
	s.releaseGrants()
	s.svc.fences.leave(s.fence)
	s.svc.Memory.Release(memory.Connections, s.reservedBytes)
	s.reservedBytes, s.fence = 0, nil
}

// Principal returns the session's principal, or nil before authentication.
func (s *Session) Principal() *auth.Principal { return s.principal }

// Authenticate verifies a token and, if it is valid, calls Assume with the token's principal.
func (s *Session) Authenticate(tenant, token string) *stream.Error {
	ctx, cancel := context.WithTimeout(s.conn.ctx, s.svc.AuthTimeout)
	defer cancel()
	p, err := s.conn.verifyToken(ctx, tenant, token)
	if err != nil {
		return s.tokenError(err)
	}
	s.svc.Metrics.Sessions.Auth.With(metrics.AuthOK).Inc()
	return s.Assume(p)
}

// Assume sets a principal that the caller has authenticated, and counts the connection against the principal's home
// tenant. It fails if that tenant has reached its connection limit, or if the broker has no memory for the session.
func (s *Session) Assume(p *auth.Principal) (e *stream.Error) {
	if s.reservedBytes == 0 {
		if e = s.reserveMemory(sessionBytes, s.svc.Memory.ReserveEstablished); e != nil {
			return e
		}
	}
	if s.home, e = s.conn.joinTenant(p.Home()); e == nil {
		s.conn.addPrincipal(p)
		s.setPrincipal(p)
		s.Wait.tenantBlocked = &s.home.blocked
	}
	return e
}

func (c *Conn) verifyToken(ctx context.Context, tenant, token string) (*auth.Principal, error) {
	if c.IsPeer() {
		return auth.NewPrincipal("broker:"+c.peer.name, tenant, peerPermissions), nil
	}
	return c.svc.tokens().Verify(ctx, tenant, token)
}

// tokenError counts and logs a failed token verification. It returns an error for the client, which has only the hint.
func (s *Session) tokenError(err error) *stream.Error {
	results, log := s.svc.Metrics.Sessions.Auth, s.svc.Log
	rejected, ok := errors.AsType[*auth.Error](err)
	if !ok { // the token may be valid, so the client can retry
		if !errors.Is(err, context.Canceled) { // a client that has left is no failure of the issuer
			results.With(metrics.AuthUndecided).Inc()
			log.Warn("token could not be checked", slog.String("remote", s.conn.Remote), slog.Any("error", err))
		}
		e := &stream.Error{Code: wire.CodeInternal, Retry: wire.RetryNow, Message: "the token could not be checked", Err: err}
		if u := auth.AsUndecided(err); u != nil {
			e.Retry, e.RetryAfter = wire.RetryAfter, u.RetryAfter
			if own, ok := errors.AsType[*stream.Error](u.Err); ok { // a relay waits for its upstream
				e.Code, e.Reason, e.Message = own.Code, own.Reason, own.Message
			}
		}
		return e
	}
	results.With(metrics.AuthResult(rejected.Reason)).Inc()
	log.Info("token rejected", slog.String("remote", s.conn.Remote), slog.String("reason", string(rejected.Reason)),
		slog.String("detail", Truncate(rejected.Error(), MaxErrorText)))
	if rejected.Reason == auth.ReasonRevoked { // only the holder of an authentic token learns this
		return credentialsEnded(rejected.Reason)
	}
	return &stream.Error{Code: wire.CodeUnauthenticated, Retry: wire.RetryFatal, Message: rejected.WithHint("auth failed"), Err: err}
}

// principalLabel names a principal in logs and in subscription lists.
func principalLabel(tenant, subject string) string { return tenant + "/" + subject }
