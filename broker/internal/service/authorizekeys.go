package service

import (
	"context"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// readableKeys returns the record keys of t that p's grants by key allow reading.
func readableKeys(p *auth.Principal, t *wire.Target) auth.RecordKeys {
	if t.Cache {
		return nil
	}
	return p.GrantedKeys(auth.StreamRead, authStream(t))
}

// coversFilter reports whether p's grants by key cover every record that filter selects.
func coversFilter(p *auth.Principal, t *wire.Target, filter wire.KeyFilter) bool {
	if filter.Len() == 0 {
		return false
	}
	granted := readableKeys(p, t)
	for term := range filter.Terms() {
		if !granted.Covers(term.Text, term.Prefix) {
			return false
		}
	}
	return true
}

// authorizeRead is like Authorize for reading the records of t that filter selects. The caller must apply the filter.
func (s *Session) authorizeRead(t *wire.Target, filter wire.KeyFilter) (auth.Decision, *stream.Error) {
	if coversFilter(s.principal, t, filter) {
		return auth.Decision{Allowed: true}, s.joinTenant()
	}
	d, e := s.Authorize(readAction(t), *t)
	if e == nil || e.Code != wire.CodeForbidden {
		return d, e
	}
	granted := readableKeys(s.principal, t)
	for term := range filter.Terms() {
		if granted != nil && !granted.Covers(term.Text, term.Prefix) {
			return d, keyNotGrantedError(t, term.Text, term.Prefix, granted)
		}
	}
	return d, e
}

// keyNotGrantedError names a requested key or prefix, and the ones that the token grants instead.
func keyNotGrantedError(t *wire.Target, key string, prefix bool, granted auth.RecordKeys) *stream.Error {
	kind := "key"
	if prefix {
		kind = "prefix"
	}
	return Errorf(wire.CodeForbidden, "%s on %s %.64q of %s is not granted; the token grants only %s", auth.StreamRead, kind, key, describeTarget(t), granted)
}

// authorizeKey returns an error unless the session may read that key of a stream.
func (s *Session) authorizeKey(t *wire.Target, key []byte) *stream.Error {
	granted := readableKeys(s.principal, t)
	if granted.Covers(string(key), false) {
		return s.joinTenant()
	}
	whole := wire.Target{Tenant: t.Tenant, Namespace: t.Namespace, Name: t.Name}
	_, e := s.Authorize(auth.StreamRead, whole)
	if granted != nil && e != nil && e.Code == wire.CodeForbidden {
		return keyNotGrantedError(&whole, string(key), false, granted)
	}
	return e
}

// authorizeAnyKey returns an error unless the session may read at least one key of a stream.
func (s *Session) authorizeAnyKey(t *wire.Target) *stream.Error {
	if readableKeys(s.principal, t) != nil {
		return s.joinTenant()
	}
	_, e := s.Authorize(auth.StreamRead, *t)
	return e
}

// decide returns whether p may read the same records as a.
func (a *readAccess) decide(ctx context.Context, p *auth.Principal) (auth.Decision, error) {
	if coversFilter(p, &a.target, a.keys) {
		return auth.Decision{Allowed: true}, nil
	}
	return decideTarget(ctx, p, readAction(&a.target), &a.target)
}

// authorize checks the call's permission. A grant by key allows only the request types that are named here.
func (c *Call) authorize() (e *stream.Error) {
	if c.forPublisher {
		_, e = c.session.publishRoute([]byte(c.Target.Tenant), []byte(c.Target.Namespace), []byte(c.Target.Name))
		return e
	}
	switch m := c.request.(type) {
	case *wire.StreamRead:
		_, e = c.session.authorizeRead(&c.Target, m.KeyFilter)
	case *wire.ValueGet:
		e = c.session.authorizeKey(&c.Target, m.Key)
	case *wire.OffsetForTime: // the response is only a position to start at
		e = c.session.authorizeAnyKey(&c.Target)
	case *wire.KafkaGroup:
		e = c.session.authorizeKafkaGroup(m)
	case *wire.KafkaTopicList, *wire.RevocationFetch: // the handler filters the response or checks the permission
		if c.Target.Tenant != c.principal.Tenant {
			e = forbiddenTenant()
		}
	default:
		_, e = c.session.Authorize(c.handler.Action, c.Target)
	}
	return e
}
