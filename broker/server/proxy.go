package server

import (
	"context"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/transport"
)

// Proxy mirrors shards that other brokers of the cluster lead. The server authorizes each subscriber first.
type Proxy interface {
	// Available reports whether all brokers support proxying. It does not block.
	Available() bool
	// Mirror returns the local mirror of a shard. An error is a *stream.Error.
	Mirror(ctx context.Context, st *stream.Stream, shard uint32) (stream.Place, error)
}

// featuresHi returns the second feature word of this broker.
func (s *Server) featuresHi() wire.FeaturesHi {
	features := serverFeaturesHi | handlers.featuresHi
	if s.cfg.Proxy != nil {
		features |= wire.FeatureHiProxy
	}
	if s.cfg.Inspector != nil {
		features |= wire.FeatureHiInspect
	}
	return features
}

// alwaysProxied reports whether the client must stay at the address that it connected to.
func (s *session) alwaysProxied() bool {
	cfg := &s.srv.cfg
	return cfg.AlwaysProxy && cfg.Proxy != nil && s.conn.peer == nil && !s.offer.FeaturesHi.Has(wire.FeatureHiProxy) && cfg.Proxy.Available()
}

// hideAdvertised disables the frames that would carry an advertised address to a client that cannot use it.
func (s *session) hideAdvertised() {
	if s.conn.peer != nil || s.alwaysProxied() {
		s.offer.Flags &^= wire.FlagAckOwner
		s.offer.Features &^= wire.FeatureShardMoved
	}
}

// addrOf returns the address at which the client can find a broker.
func (s *session) addrOf(node, advertised string) string {
	if s.conn.peer != nil {
		return transport.PeerAddr(node)
	}
	return advertised
}

// proxied returns the mirror that serves a subscription, or place if it needs none. Other brokers are never proxied,
// which rules out loops.
func (s *session) proxied(m *wire.Subscribe, st *stream.Stream, place stream.Place) (stream.Place, *stream.Error) {
	proxy := s.srv.cfg.Proxy
	if proxy == nil || s.conn.peer != nil {
		return place, nil
	}
	_, leader := place.Here()
	if leader == nil || leader.NodeID == "" {
		return place, nil
	}
	if requested := m.ProxyFor == leader.NodeID && proxy.Available(); !requested && !s.alwaysProxied() {
		return place, nil
	}
	ctx, cancel := context.WithTimeout(s.conn.ctx, s.srv.cfg.PrepareWait)
	defer cancel()
	mirror, err := proxy.Mirror(ctx, st, subscribedShard(m))
	if err != nil {
		return nil, asRefusal(err)
	}
	return mirror, nil
}
