package server

import (
	"context"
	"errors"
	"log/slog"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// authenticate serves the first frame of a stream.
func (s *session) authenticate(m *wire.Auth) error {
	if s.principal != nil {
		return fatal(wire.CodeInvalidRequest, "the stream is already authenticated")
	}
	// Whether a refusal may carry a code is said in the very message that is refused.
	s.offer.Features = m.ClientFeatures
	if s.srv.draining.Load() {
		return &fatalError{draining()}
	}
	ctx, cancel := context.WithTimeout(s.conn.ctx, s.srv.cfg.AuthTimeout)
	defer cancel()
	p, err := s.conn.verify(ctx, m.TenantID, m.Token)
	if err != nil {
		return s.refuseToken(err)
	}
	s.srv.m.Sessions.Auth.With(metrics.AuthOK).Inc()
	var refusal *stream.Error
	if s.home, refusal = s.conn.join(p.Home()); refusal != nil {
		return &fatalError{refusal}
	}
	s.conn.remember(p)
	s.principal, s.offer = p, m.Offer()
	s.hideAdvertised()
	s.frames.SetLimit(wire.MaxPayload)
	s.conn.authenticate()
	if !s.offer.Negotiated {
		s.answer(&wire.OK{})
		return nil
	}
	ok := &wire.AuthOK{ServerFlags: s.srv.flags(), ServerFeatures: serverFeatures | handlers.features, ServerFeaturesHi: s.srv.featuresHi() & s.offer.FeaturesHi}
	if ok.ServerFeaturesHi != 0 {
		ok.ServerFeatures |= wire.FeatureExtended
	}
	ok.PublishWindow = s.grantWindow()
	s.answer(ok)
	return nil
}

func (s *session) refuseToken(err error) error {
	refused, ok := errors.AsType[*auth.Error](err)
	if !ok { // nothing was decided: another attempt may be
		s.srv.m.Sessions.Auth.With(metrics.AuthUndecided).Inc()
		s.srv.log.Warn("token could not be checked", slog.String("remote", s.conn.remote), slog.Any("error", err))
		e := &stream.Error{Code: wire.CodeInternal, Retry: wire.RetryNow, Message: "the token could not be checked", Err: err}
		if u := auth.AsUndecided(err); u != nil {
			e.Retry, e.RetryAfter = wire.RetryAfter, u.RetryAfter
		}
		return &fatalError{e}
	}
	s.srv.m.Sessions.Auth.With(metrics.AuthResult(refused.Reason)).Inc()
	// The reason is for the broker's log: a stranger learns nothing from it.
	s.srv.log.Info("token refused", slog.String("remote", s.conn.remote), slog.String("reason", string(refused.Reason)),
		slog.String("detail", clip(refused.Error(), maxText)))
	return &fatalError{&stream.Error{
		Code: wire.CodeUnauthenticated, Retry: wire.RetryFatal, Message: "auth failed", Err: err,
	}}
}
