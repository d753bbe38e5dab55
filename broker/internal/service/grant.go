package service

import (
	"context"
	"errors"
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
	// grantRefreshInterval is the time between checks for expired grants.
	grantRefreshInterval = 5 * time.Second
	// grantRefreshWorkers limits the concurrent calls to the authorizer during a refresh.
	grantRefreshWorkers = 8
)

// grant is an external authorizer's cached, revocable permission to publish or subscribe. A nil grant stands for a
// permission from a signed token, which lasts as long as that token.
type grant struct {
	principal *auth.Principal
	action    auth.Action
	stream    auth.Stream
	onRevoke  func() // called on revocation; nil if the holder calls grant.valid before each use instead

	ended atomic.Bool
	until time.Time // when the grant must be checked with the authorizer again; guarded by grantSet.mu
}

func (g *grant) valid() bool { return g == nil || !g.ended.Load() }

type grantSet struct {
	mu  sync.Mutex
	all map[*grant]struct{}
}

// add returns the grant for a decision, or nil if the decision cannot be revoked.
func (gs *grantSet) add(p *auth.Principal, action auth.Action, t *wire.Target, d auth.Decision, onRevoke func()) *grant {
	if !p.Judged() {
		return nil
	}
	g := &grant{principal: p, action: action, stream: authStream(t), until: d.Until, onRevoke: onRevoke}
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if gs.all == nil {
		gs.all = make(map[*grant]struct{})
	}
	gs.all[g] = struct{}{}
	return g
}

func (gs *grantSet) release(g *grant) {
	if g == nil {
		return
	}
	g.ended.Store(true)
	gs.mu.Lock()
	defer gs.mu.Unlock()
	delete(gs.all, g)
}

func (gs *grantSet) len() int {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	return len(gs.all)
}

func (gs *grantSet) expired(now time.Time) (out []*grant) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	for g := range gs.all {
		if !g.until.IsZero() && !now.Before(g.until) {
			out = append(out, g)
		}
	}
	return out
}

func (gs *grantSet) extend(g *grant, until time.Time) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g.until = until
}

// RefreshGrants revalidates the grants that have expired by the given time, and revokes those now denied. If the
// authorizer is unreachable, it stops and leaves the remaining grants valid. The service calls it periodically.
func (s *Service) RefreshGrants(ctx context.Context, now time.Time) {
	workers, round := errgroup.WithContext(ctx)
	workers.SetLimit(grantRefreshWorkers)
	for _, g := range s.grants.expired(now) {
		workers.Go(func() error {
			ctx, cancel := context.WithTimeout(round, authorizerTimeout)
			defer cancel()
			d, err := g.principal.Decide(ctx, g.action, g.stream)
			switch {
			case errors.As(err, new(*stream.Error)): // the error affects only this stream, so the refresh continues
			case err != nil:
				return err
			case d.Allowed:
				s.grants.extend(g, d.Until)
			default:
				s.revokeGrant(g)
			}
			return nil
		})
	}
	if err := workers.Wait(); err != nil && ctx.Err() == nil {
		s.Log.Warn("failed to refresh permissions of active clients, keeping the cached permissions", slog.Any("error", err))
	}
}

func (s *Service) revokeGrant(g *grant) {
	if g.ended.Swap(true) {
		return
	}
	s.grants.release(g)
	s.Metrics.Kubernetes.Withdrawn.Inc()
	name := stream.Name{Tenant: g.stream.Tenant, Namespace: g.stream.Namespace, Stream: g.stream.Name}
	s.Log.Info("permission revoked for an active client", slog.String("principal", g.principal.Subject),
		slog.String("action", string(g.action)), slog.String("stream", name.String()))
	if g.onRevoke != nil {
		g.onRevoke()
	}
}

// publishGrant returns the session's grant to publish to a stream. Unlike a cached route, it survives catalog changes.
func (s *Session) publishGrant(name stream.Name) (*grant, *stream.Error) {
	if g := s.grants[name]; g != nil && g.valid() {
		return g, nil
	}
	target := StreamTarget(name)
	if !s.principal.Judged() {
		return nil, s.AuthorizePublish(target)
	}
	d, e := s.Authorize(auth.StreamPublish, target)
	if e != nil {
		return nil, e
	}
	if len(s.grants) >= maxCachedRoutes {
		s.releaseGrants()
	}
	if s.grants == nil {
		s.grants = make(map[stream.Name]*grant)
	}
	s.grants[name] = s.svc.grants.add(s.principal, auth.StreamPublish, &target, d, nil)
	return s.grants[name], nil
}

func (s *Session) releaseGrants() {
	for _, g := range s.grants {
		s.svc.grants.release(g)
	}
	s.grants = nil
}
