package server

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
	// permitEvery is how often is looked for permits whose time is over.
	permitEvery = 5 * time.Second
	// permitsAtOnce is how many of them are asked for at a time.
	permitsAtOnce = 8
	// permitPatience bounds how long one question is waited for.
	permitPatience = 5 * time.Second
	// undecidedFor is how long a session that could not be told its permission does not
	// ask again.
	undecidedFor = time.Second
)

// permit is a permission that a judge has given and may take back: of what a session
// publishes to, or of a subscription. Nil is one that holds for ever, as a signed token
// gives it.
type permit struct {
	who    *auth.Principal
	action auth.Action
	stream auth.Stream
	onGone func() // called once if it is taken back; nil: who uses it looks

	gone  atomic.Bool
	until time.Time // guarded by permits.mu; when the judge is asked again
}

// holds says whether the permit is still good. It is all that a publish pays.
func (p *permit) holds() bool { return p == nil || !p.gone.Load() }

// permits are those in use.
type permits struct {
	mu  sync.Mutex
	all map[*permit]struct{}
}

func (ps *permits) add(p *permit) *permit {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.all == nil {
		ps.all = make(map[*permit]struct{})
	}
	ps.all[p] = struct{}{}
	return p
}

// release ends the use of a permit; nil: there was none.
func (ps *permits) release(p *permit) {
	if p == nil {
		return
	}
	p.gone.Store(true)
	ps.mu.Lock()
	defer ps.mu.Unlock()
	delete(ps.all, p)
}

// due are the permits whose time is over.
func (ps *permits) due(now time.Time) (out []*permit) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for p := range ps.all {
		if !p.until.IsZero() && !now.Before(p.until) {
			out = append(out, p)
		}
	}
	return out
}

func (ps *permits) extend(p *permit, until time.Time) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p.until = until
}

// reviewPermits asks for permits again whose time is over, until ctx ends.
func (s *Server) reviewPermits(ctx context.Context) {
	tick := time.NewTicker(permitEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			s.review(ctx, s.permits.due(now))
		}
	}
}

// review asks for permits again. While the judge cannot be asked they hold: who is at
// work goes on. One question in vain ends the round.
func (s *Server) review(ctx context.Context, due []*permit) {
	g, round := errgroup.WithContext(ctx)
	g.SetLimit(permitsAtOnce)
	for _, p := range due {
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(round, permitPatience)
			defer cancel()
			d, err := p.who.Decide(ctx, p.action, p.stream)
			switch {
			case errors.As(err, new(*stream.Error)): // of this stream, and of no other
			case err != nil:
				return err
			case d.Allowed:
				s.permits.extend(p, d.Until)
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

// withdraw takes a permit back. One that was released meanwhile is of no concern.
func (s *Server) withdraw(p *permit) {
	if p.gone.Swap(true) {
		return
	}
	s.permits.release(p)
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
	if name.Tenant != s.principal.Tenant {
		return auth.Decision{}, forbiddenTenant()
	}
	ctx := s.conn.ctx
	if s.principal.Judged() {
		if time.Now().Before(s.undecided) {
			return auth.Decision{}, undecided()
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, permitPatience)
		defer cancel()
	}
	d, err := s.principal.Decide(ctx, action, authStream(name))
	switch {
	case err != nil:
		if own, ok := errors.AsType[*stream.Error](err); ok { // of this stream, not of who decides
			return d, own
		}
		s.undecided = time.Now().Add(undecidedFor)
		return d, undecided()
	case !d.Allowed:
		return d, refuse(wire.CodeForbidden, "%s on %s is not granted", action, name)
	}
	return d, nil
}

// undecided refuses what nobody has decided: nothing was written, and another broker,
// or this one later, may know.
func undecided() *stream.Error {
	return refuseAfter(wire.CodeShardUnavailable, stream.ReasonNotReady, undecidedFor, "the permission could not be checked")
}

// newPermit is the permit for what was just decided; nil: it holds for ever.
func (s *session) newPermit(action auth.Action, name stream.Name, d auth.Decision, onGone func()) *permit {
	if !s.principal.Judged() {
		return nil
	}
	return s.srv.permits.add(&permit{who: s.principal, action: action, stream: authStream(name), until: d.Until, onGone: onGone})
}

// publishPermit is the session's permit to publish to a stream. It is asked for once,
// however often the stream has to be looked for again.
func (s *session) publishPermit(name stream.Name) (*permit, *stream.Error) {
	if p := s.permits[name]; p != nil && p.holds() {
		return p, nil
	}
	d, refusal := s.decide(auth.StreamPublish, name)
	if refusal != nil || !s.principal.Judged() {
		return nil, refusal
	}
	if len(s.permits) >= keepRoutes {
		s.releasePermits()
	}
	if s.permits == nil {
		s.permits = make(map[stream.Name]*permit)
	}
	p := s.newPermit(auth.StreamPublish, name, d, nil)
	s.permits[name] = p
	return p, nil
}

func (s *session) releasePermits() {
	for _, p := range s.permits {
		s.srv.permits.release(p)
	}
	s.permits = nil
}
