package service

import (
	"context"
	"errors"
	"slices"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// decideStreams sets permitted for each stream of a namespace on which p may perform one of the actions. It skips the
// streams that are already permitted. It returns auth.ErrTooManyStreams if some remain that would need too many reviews.
func decideStreams(ctx context.Context, p *auth.Principal, namespace string, names []string, actions []auth.Action, permitted map[string]bool) error {
	var rest []auth.Stream
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		rest = append(rest, auth.Stream{Tenant: p.Tenant, Namespace: namespace, Name: name})
	}
	isPermitted := func(s auth.Stream) bool { return permitted[s.Name] }
	var tooMany error
	for _, action := range actions {
		if rest = slices.DeleteFunc(rest, isPermitted); len(rest) == 0 {
			break
		}
		allowed, err := p.DecideEach(ctx, action, rest)
		if errors.Is(err, auth.ErrTooManyStreams) { // another action may be granted on the whole namespace
			tooMany = err
			continue
		} else if err != nil {
			return err
		}
		for i, s := range rest {
			permitted[s.Name] = allowed[i]
		}
	}
	if len(slices.DeleteFunc(rest, isPermitted)) == 0 {
		return nil
	}
	return tooMany
}

// reviewError converts an error of decideStreams.
func reviewError(err error) *stream.Error {
	if errors.Is(err, auth.ErrTooManyStreams) {
		return Errorf(wire.CodeLimitExceeded, "cannot authorize the request: %v", err)
	}
	return undecidedError()
}

// authorizeEach is like Authorize for several streams of t's namespace, but limits the number of reviews. The session's
// principal must have an external authorizer and t's tenant.
func (s *Session) authorizeEach(action auth.Action, t wire.Target, names []string, timeout time.Duration) *stream.Error {
	if time.Now().Before(s.undecidedUntil) {
		return undecidedError()
	}
	ctx, cancel := context.WithTimeout(s.conn.ctx, timeout)
	defer cancel()
	permitted := make(map[string]bool)
	if err := decideStreams(ctx, s.principal, t.Namespace, names, []auth.Action{action}, permitted); err != nil {
		if e, ok := errors.AsType[*stream.Error](err); ok { // a stream's lookup failed, not the authorizer
			return e
		}
		// A shortened wait does not show that the authorizer would fail other requests.
		if !errors.Is(err, auth.ErrTooManyStreams) && timeout >= authorizerTimeout {
			s.undecidedUntil = time.Now().Add(authorizerBackoff)
		}
		return reviewError(err)
	}
	for _, t.Name = range names {
		if !permitted[t.Name] {
			return notGrantedError(s.principal, action, &t)
		}
	}
	return s.joinTenant()
}
