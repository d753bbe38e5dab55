package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	// grantRefreshEvery is the interval between checks for expired grants.
	grantRefreshEvery = 5 * time.Second
	// grantsAtOnce is how many of them are asked for at a time.
	grantsAtOnce = 8
	// grantRefreshTimeout bounds how long one question is waited for.
	grantRefreshTimeout = 5 * time.Second
	// undecidedFor is how long a session that could not be told its permission does not
	// ask again.
	undecidedFor = time.Second
)

// cachedGrant is a cached, revocable authorization to publish to a stream or to subscribe.
// A nil grant comes from a signed token and lasts as long as that token.
type cachedGrant struct {
	who    *auth.Principal
	action auth.Action
	stream auth.Stream
	onGone func() // called once if it is taken back; nil: who uses it looks

	gone  atomic.Bool
	until time.Time // guarded by cachedGrants.mu; when the authorizer is asked again
}

// holds says whether the grant is still good. It is all that a publish pays.
func (p *cachedGrant) holds() bool { return p == nil || !p.gone.Load() }

// cachedGrants is the set of grants in use.
type cachedGrants struct {
	mu  sync.Mutex
	all map[*cachedGrant]struct{}
}

func (ps *cachedGrants) add(p *cachedGrant) *cachedGrant {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.all == nil {
		ps.all = make(map[*cachedGrant]struct{})
	}
	ps.all[p] = struct{}{}
	return p
}

// release ends the use of a grant; nil: there was none.
func (ps *cachedGrants) release(p *cachedGrant) {
	if p == nil {
		return
	}
	p.gone.Store(true)
	ps.mu.Lock()
	defer ps.mu.Unlock()
	delete(ps.all, p)
}

// due are the grants whose time is over.
func (ps *cachedGrants) due(now time.Time) (out []*cachedGrant) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for p := range ps.all {
		if !p.until.IsZero() && !now.Before(p.until) {
			out = append(out, p)
		}
	}
	return out
}

func (ps *cachedGrants) extend(p *cachedGrant, until time.Time) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p.until = until
}

// refreshGrants rechecks expired grants until ctx is done.
func (s *Server) refreshGrants(ctx context.Context) {
	tick := time.NewTicker(grantRefreshEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			s.review(ctx, s.cachedGrants.due(now))
		}
	}
}

// review asks for grants again. While the authorizer cannot be asked they hold: who is at
// work goes on. One question in vain ends the round.
func (s *Server) review(ctx context.Context, due []*cachedGrant) {
	g, round := errgroup.WithContext(ctx)
	g.SetLimit(grantsAtOnce)
	for _, p := range due {
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(round, grantRefreshTimeout)
			defer cancel()
			d, err := p.who.Decide(ctx, p.action, p.stream)
			switch {
			case errors.As(err, new(*stream.Error)): // of this stream, and of no other
			case err != nil:
				return err
			case d.Allowed:
				s.cachedGrants.extend(p, d.Until)
			default:
				s.withdraw(p)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil && ctx.Err() == nil {
		s.log.Warn("failed to refresh permissions of active clients, keeping the cached permissions", slog.Any("error", err))
	}
}

// withdraw takes a grant back. One that was released meanwhile is of no concern.
func (s *Server) withdraw(p *cachedGrant) {
	if p.gone.Swap(true) {
		return
	}
	s.cachedGrants.release(p)
	s.m.Kubernetes.Withdrawn.Inc()
	s.log.Info("permission revoked for an active client", slog.String("principal", p.who.Subject),
		slog.String("action", string(p.action)), slog.String("stream", nameOf(p.stream).String()))
	if p.onGone != nil {
		p.onGone()
	}
}

func nameOf(s auth.Stream) stream.Name {
	return stream.Name{Tenant: s.Tenant, Namespace: s.Namespace, Stream: s.Name}
}

func authStream(n stream.Name) auth.Stream {
	return auth.Stream{Tenant: n.Tenant, Namespace: n.Namespace, Name: n.Stream}
}

// decide says whether the session's principal may do action on a stream of its tenant.
func (s *session) decide(action auth.Action, name stream.Name) (auth.Decision, *stream.Error) {
	return s.authorize(action, wire.Target{Tenant: name.Tenant, Namespace: name.Namespace, Name: name.Stream})
}

// decideTarget decides for a stream, a group or a cache key.
func decideTarget(ctx context.Context, p *auth.Principal, action auth.Action, t *wire.Target) (auth.Decision, error) {
	object := auth.Stream{Tenant: t.Tenant, Namespace: t.Namespace, Name: t.Name}
	switch {
	case t.Cache:
		return p.DecideCache(ctx, action, object, t.Key, t.Prefix)
	case t.Group != "":
		return p.DecideGroup(ctx, action, object, t.Group)
	}
	return p.Decide(ctx, action, object)
}

// authorize is decideTarget for the session's principal. It returns an error unless the action is allowed.
func (s *session) authorize(action auth.Action, t wire.Target) (auth.Decision, *stream.Error) {
	if t.Tenant != s.principal.Tenant {
		return auth.Decision{}, forbiddenTenant()
	}
	ctx := s.conn.ctx
	if s.principal.Judged() {
		if time.Now().Before(s.undecided) {
			return auth.Decision{}, undecided()
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, grantRefreshTimeout)
		defer cancel()
	}
	d, err := decideTarget(ctx, s.principal, action, &t)
	switch {
	case err != nil:
		if own, ok := errors.AsType[*stream.Error](err); ok { // of this stream, not of who decides
			return d, own
		}
		s.undecided = time.Now().Add(undecidedFor)
		return d, undecided()
	case !d.Allowed:
		return d, refuse(wire.CodeForbidden, "%s on %s is not granted", action, describeTarget(&t))
	}
	return d, s.joinTenant()
}

func describeTarget(t *wire.Target) string {
	name := t.Tenant + "/" + t.Namespace + "/" + t.Name
	switch {
	case t.Cache:
		return fmt.Sprintf("key %q of cache %s", clip(t.Key, 64), name)
	case t.Group != "":
		return fmt.Sprintf("group %q of stream %s", clip(t.Group, 64), name)
	}
	return name
}

// undecided refuses what nobody has decided: nothing was written, and another broker,
// or this one later, may know.
func undecided() *stream.Error {
	return refuseAfter(wire.CodeShardUnavailable, stream.ReasonNotReady, undecidedFor, "the permission could not be checked")
}

// newCachedGrant returns the grant for an authorization decision, or nil if it cannot be
// revoked.
func (s *session) newCachedGrant(action auth.Action, name stream.Name, d auth.Decision, onGone func()) *cachedGrant {
	if !s.principal.Judged() {
		return nil
	}
	return s.srv.cachedGrants.add(&cachedGrant{who: s.principal, action: action, stream: authStream(name), until: d.Until, onGone: onGone})
}

// publishGrant is the session's grant to publish to a stream. It is asked for once,
// however often the stream has to be looked for again.
func (s *session) publishGrant(name stream.Name) (*cachedGrant, *stream.Error) {
	if p := s.cachedGrants[name]; p != nil && p.holds() {
		return p, nil
	}
	d, refusal := s.decide(auth.StreamPublish, name)
	if refusal != nil || !s.principal.Judged() {
		return nil, refusal
	}
	if len(s.cachedGrants) >= keepRoutes {
		s.releaseGrants()
	}
	if s.cachedGrants == nil {
		s.cachedGrants = make(map[stream.Name]*cachedGrant)
	}
	p := s.newCachedGrant(auth.StreamPublish, name, d, nil)
	s.cachedGrants[name] = p
	return p, nil
}

func (s *session) releaseGrants() {
	for _, p := range s.cachedGrants {
		s.srv.cachedGrants.release(p)
	}
	s.cachedGrants = nil
}
