package service

import (
	"context"
	"errors"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Source is a stream or a cache's change log that a principal is authorized to read. It outlives its session.
type Source struct {
	conn      *Conn
	tenant    *tenant
	principal *auth.Principal
	target    wire.Target
	decision  auth.Decision
}

// OpenSource authorizes subscriptions to a target and page reads from it.
func (s *Session) OpenSource(target wire.Target) (Source, *stream.Error) {
	d, e := s.Authorize(readAction(&target), target)
	if e != nil {
		return Source{}, e
	}
	return Source{s.conn, s.tenant, s.principal, target, d}, nil
}

// Stream returns the current state of the source's stream.
func (src *Source) Stream() (*stream.Stream, error) { return src.conn.svc.Lookup(src.target) }

// RevokedError returns the cause of a subscription's stream.EndForbidden.
func (src *Source) RevokedError() error {
	if reason := src.principal.Ended(); reason != "" {
		return credentialsEnded(reason)
	}
	return Errorf(wire.CodeForbidden, "%s on %s is no longer granted", readAction(&src.target), describeTarget(&src.target))
}

// Subscription is a cursor that counts against the limits of its connection and tenant. The caller must call either
// Start or Cancel.
type Subscription struct {
	*stream.Subscription
	Source // a copy; once started, its principal belongs to Service.CheckCredentials

	egress *egress.Conn
}

// Subscribe is Register for clients that are never redirected. It uses a mirror if another broker leads the shard.
func (src *Source) Subscribe(index uint32, from wire.Start, shape stream.Shape) (*Subscription, error) {
	svc := src.conn.svc
	if svc.Draining() {
		return nil, DrainingError()
	}
	st, err := src.Stream()
	if err != nil {
		return nil, err
	}
	if index >= uint32(len(st.Places())) { // another broker has learned of added shards first
		svc.RefreshShards(st.Name)
		return nil, notServedError(&stream.Elsewhere{Reason: wire.ReasonShardsMismatch})
	}
	at, err := src.conn.Resolve(st, index, func(string) bool { return true })
	if err != nil {
		return nil, err
	}
	if at.Shard == nil {
		return nil, notServedError(at.Leader)
	}
	sub, err := src.Register(&at, stream.SubscribeOptions{Start: from, Shape: shape, Offsets: true, Lagged: true}, nil)
	if errors.Is(err, stream.ErrNotLeader) {
		return nil, notServedError(at.NewLeader())
	}
	return sub, err
}

// Register subscribes to a local shard or mirror, and fills in the ID and the client's identity in o. w is nil unless
// the request was a cache watch. The error may also be a *stream.CursorError or stream.ErrNotLeader.
func (src *Source) Register(at *Location, o stream.SubscribeOptions, w *Watch) (*Subscription, error) {
	o.ID, o.Conn = src.conn.svc.subscriptionIDs.Add(1), src.conn.Remote
	o.Principal = principalLabel(src.principal.Tenant, src.principal.Subject)
	if src.target.Cache {
		return src.registerChangeLog(at, o, w)
	}
	return src.register(at, o)
}

func (src *Source) register(at *Location, o stream.SubscribeOptions) (*Subscription, error) {
	c := src.conn
	sub := &Subscription{Source: *src, egress: c.addSubscription()}
	if sub.egress == nil {
		return nil, Errorf(wire.CodeLimitExceeded, "the connection has reached its limit of %d subscriptions", c.svc.MaxSubscriptions)
	}
	if e := src.tenant.addSubscription(c.svc); e != nil {
		c.removeSubscription()
		return nil, e
	}
	err := c.prepare(at.Place, &o)
	if err == nil {
		sub.Subscription, err = at.Shard.Subscribe(o)
	}
	if err != nil {
		sub.Cancel()
		return nil, err
	}
	return sub, nil
}

// prepare resolves the start position of a shard whose records are stored elsewhere.
func (c *Conn) prepare(place stream.Place, o *stream.SubscribeOptions) error {
	p, ok := place.(stream.Preparer)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.svc.PrepareWait)
	defer cancel()
	at, err := p.Prepare(ctx, o.Start)
	o.Start, o.Live = wire.StartAt(at.Offset), at.Live
	return err
}

// Cancel releases a subscription that has not started.
func (sub *Subscription) Cancel() {
	if sub.Subscription != nil {
		sub.Close()
	}
	sub.conn.removeSubscription()
	sub.tenant.removeSubscription()
}

// Start delivers records to out until the subscription ends or loses its authorization, and then calls done. If confirm
// is not nil, it is called before the first write.
func (sub *Subscription) Start(out egress.Writer, confirm func(), done func(stream.End)) {
	c, svc := sub.conn, sub.conn.svc
	svc.Metrics.Subscriptions.Started.Inc()
	svc.OpenStreams.Add(1)
	c.feeders.Add(1)
	g := svc.grants.add(sub.principal, readAction(&sub.target), &sub.target, sub.decision, func() { sub.Stop(stream.EndForbidden) })
	c.mu.Lock()
	c.started[sub] = struct{}{}
	c.mu.Unlock()
	if confirm != nil {
		confirm()
	}
	svc.Egress.Start(sub.egress, sub.Subscription, out, func(end stream.End) {
		svc.grants.release(g)
		sub.stopCredentialChecks()
		sub.tenant.removeSubscription()
		sub.reportEnd(end)
		c.removeSubscription()
		svc.OpenStreams.Add(-1)
		c.feeders.Done()
		done(end)
	})
}

// addSubscription counts a subscription and returns the connection's egress handle. It returns nil at the limit.
func (c *Conn) addSubscription() *egress.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.subscriptions >= c.svc.MaxSubscriptions {
		return nil
	}
	c.subscriptions++
	if c.egress == nil {
		c.egress, c.started = c.svc.Egress.NewConn(c.id), make(map[*Subscription]struct{})
	}
	return c.egress
}

func (c *Conn) removeSubscription() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subscriptions--
}
