package server

import (
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// registration is a subscription that counts against the limits of its connection and tenant, but has no feeder yet.
type registration struct {
	sub    *stream.Subscription
	conn   *connection
	tenant *tenant
	engine *egress.Conn
}

// register subscribes to shard, which place serves. The caller must track or cancel the result.
func (s *session) register(place stream.Place, shard *stream.Shard, options stream.SubscribeOptions) (*registration, error) {
	engine, ok := s.conn.addSubscription()
	if !ok {
		return nil, refuse(wire.CodeLimitExceeded, "the connection has reached its limit of %d subscriptions", s.srv.cfg.MaxSubscriptions)
	}
	if refusal := s.tenant.addSubscription(s.srv); refusal != nil {
		s.conn.removeSubscription()
		return nil, refusal
	}
	r := &registration{conn: s.conn, tenant: s.tenant, engine: engine}
	err := s.prepare(place, &options)
	if err == nil {
		r.sub, err = shard.Subscribe(options)
	}
	if err != nil {
		r.cancel()
		return nil, err
	}
	return r, nil
}

func (r *registration) cancel() {
	if r.sub != nil {
		r.sub.Close()
	}
	r.conn.removeSubscription()
	r.tenant.removeSubscription()
}

// track ties a subscription to the session's access. The caller must call start, which runs the feeder. The
// subscription does not retain the session.
func (s *session) track(r *registration, object wire.Target, allowed auth.Decision) (start func(out egress.Writer, done func(stream.End))) {
	srv := s.srv
	srv.m.Subscriptions.Started.Inc()
	s.conn.tasks.Add(1)
	srv.streamsOpen.Add(1)
	unwatch := s.watchCredentials(r.sub, object)
	name := stream.Name{Tenant: object.Tenant, Namespace: object.Namespace, Stream: object.Name}
	grant := s.newCachedGrant(readAction(&object), name, allowed, func() { r.sub.Stop(stream.EndForbidden) })
	return func(out egress.Writer, done func(stream.End)) {
		srv.cfg.Egress.Start(r.engine, r.sub, out, func(end stream.End) {
			srv.cachedGrants.release(grant)
			unwatch()
			r.tenant.removeSubscription()
			r.conn.subscriptionOver(r.sub, end)
			done(end)
		})
	}
}
