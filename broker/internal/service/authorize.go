package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	// authorizerTimeout limits one call to an external authorizer. A request then fails with a retryable error.
	authorizerTimeout = 5 * time.Second
	// authorizerBackoff is how long a session rejects requests for a permission that the authorizer failed to decide.
	authorizerBackoff = time.Second
	// maxUndecided limits the permissions for which a session backs off.
	maxUndecided = 16
)

// permission is what an external authorizer decides.
type permission struct {
	action auth.Action
	stream auth.Stream
}

// undecidedPermission is a permission whose requests are rejected until a time.
type undecidedPermission struct {
	permission permission
	until      time.Time
}

func (s *Session) backsOff(p permission) bool {
	return slices.ContainsFunc(s.undecided, func(u undecidedPermission) bool { return u.permission == p && time.Now().Before(u.until) })
}

// backOff records a failed check that started at began. The time that it took does not count toward the other backoffs,
// because a request that needs two slow checks would otherwise always find the first backoff expired.
func (s *Session) backOff(p permission, began time.Time) {
	now := time.Now()
	for i := range s.undecided {
		s.undecided[i].until = s.undecided[i].until.Add(now.Sub(began))
	}
	s.undecided = append(s.undecided[max(len(s.undecided)+1-maxUndecided, 0):], undecidedPermission{p, now.Add(authorizerBackoff)})
}

// StreamTarget returns the target that names a whole stream.
func StreamTarget(name stream.Name) wire.Target {
	return wire.Target{Tenant: name.Tenant, Namespace: name.Namespace, Name: name.Stream}
}

func authStream(t *wire.Target) auth.Stream {
	return auth.Stream{Tenant: t.Tenant, Namespace: t.Namespace, Name: t.Name}
}

// readAction returns the action required to subscribe to t or, if t is a cache, to watch it.
func readAction(t *wire.Target) auth.Action {
	if t.Cache {
		return auth.CacheRead
	}
	return auth.StreamRead
}

// describeAction names the permissions that allow an action.
func describeAction(action auth.Action) string {
	if action == auth.StreamRead {
		return string(auth.StreamRead + " or " + auth.StreamSubscribe)
	}
	return string(action)
}

func notGrantedError(p *auth.Principal, action auth.Action, t *wire.Target) *stream.Error {
	hint := ""
	if action == auth.GroupConsume && p.AllowsStream(auth.StreamRead, t.Tenant, t.Namespace, t.Name) &&
		!p.AllowsStream(auth.StreamSubscribe, t.Tenant, t.Namespace, t.Name) {
		hint = "; stream.read grants no access to consumer groups"
	}
	if action == auth.StreamPublish && p.GrantedKeys(action, authStream(t)) != nil {
		hint = "; a grant by key allows no commits or conditional publishes"
	}
	if keys := readableKeys(p, t); action == auth.StreamRead && keys != nil {
		hint = "; the token grants only " + keys.String() + ", so the request must name those keys, or have a key filter that selects no others"
	}
	if keys := p.GrantedCacheKeys(action, authStream(t)); t.Cache && keys != nil {
		hint = "; the token grants only " + keys.String()
	}
	return Errorf(wire.CodeForbidden, "%s on %s is not granted%s", describeAction(action), describeTarget(t), hint)
}

func decideTarget(ctx context.Context, p *auth.Principal, action auth.Action, t *wire.Target) (auth.Decision, error) {
	switch {
	case t.Cache:
		return p.DecideCache(ctx, action, authStream(t), t.Key, t.Prefix)
	case t.Group != "":
		return p.DecideGroup(ctx, action, authStream(t), t.Group)
	}
	return p.Decide(ctx, action, authStream(t))
}

// Authorize returns an error unless the session's principal may perform the action. Operations call Authorize
// themselves, so a protocol needs it only to reject a request early.
func (s *Session) Authorize(action auth.Action, t wire.Target) (auth.Decision, *stream.Error) {
	if t.Tenant != s.principal.Tenant {
		return auth.Decision{}, forbiddenTenant()
	}
	ctx := s.conn.ctx
	var began time.Time
	if s.principal.Judged() {
		if s.backsOff(permission{action, authStream(&t)}) {
			return auth.Decision{}, undecidedError()
		}
		began = time.Now()
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, authorizerTimeout)
		defer cancel()
	}
	d, err := decideTarget(ctx, s.principal, action, &t)
	switch {
	case err != nil:
		if e, ok := errors.AsType[*stream.Error](err); ok { // the stream's lookup failed, not the authorizer
			return d, e
		}
		s.backOff(permission{action, authStream(&t)}, began)
		return d, undecidedError()
	case !d.Allowed:
		return d, notGrantedError(s.principal, action, &t)
	}
	return d, s.joinTenant()
}

func describeTarget(t *wire.Target) string {
	name := t.Tenant + "/" + t.Namespace + "/" + t.Name
	switch {
	case t.Cache && t.Prefix && t.Key == "":
		return "all keys of cache " + name
	case t.Cache && t.Prefix:
		return fmt.Sprintf("key prefix %q of cache %s", Truncate(t.Key, 64), name)
	case t.Cache:
		return fmt.Sprintf("key %q of cache %s", Truncate(t.Key, 64), name)
	case t.Group != "":
		return fmt.Sprintf("group %q of stream %s", Truncate(t.Group, 64), name)
	}
	return name
}

// undecidedError returns the error for a request that the authorizer failed to decide. The error is retryable, because
// nothing was written and the authorizer may recover or be reachable from another broker.
func undecidedError() *stream.Error {
	return retryAfter(wire.CodeShardUnavailable, stream.ReasonNotReady, authorizerBackoff, "the permission could not be checked")
}

func forbiddenTenant() *stream.Error {
	return Errorf(wire.CodeForbidden, "the request's tenant differs from the authenticated tenant")
}
