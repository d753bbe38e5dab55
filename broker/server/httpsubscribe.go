package server

import (
	"context"
	"errors"

	"felix.dev/felix/broker/internal/httpapi"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/transport"
)

func (h *httpSession) Shards() (int, error) {
	st, err := h.conn.srv.cfg.Directory.Stream(h.name)
	if err != nil {
		return 0, err
	}
	return len(st.Places()), nil
}

func (h *httpSession) RefreshShards() {
	if refresh := h.conn.srv.cfg.Refresh; refresh != nil {
		refresh(h.name)
	}
}

func (h *httpSession) WatchShards(changed func(int)) (stop func()) {
	watch := h.conn.srv.cfg.Watch
	if watch == nil {
		return func() {}
	}
	return watch(h.name, func(st *stream.Stream) { changed(len(st.Places())) })
}

// locate returns a shard, or its mirror if another broker leads it. HTTP clients are never redirected.
func (h *httpSession) locate(index uint32) (stream.Place, *stream.Shard, error) {
	srv := h.conn.srv
	if srv.draining.Load() {
		return nil, nil, draining()
	}
	st, err := srv.cfg.Directory.Stream(h.name)
	if err != nil {
		return nil, nil, err
	}
	place, ok := st.Place(index)
	if !ok { // another broker has learned of added shards first
		h.RefreshShards()
		return nil, nil, unservedShard(&stream.Elsewhere{Reason: wire.ReasonShardsMismatch})
	}
	shard, elsewhere := place.Here()
	if proxy := srv.cfg.Proxy; shard == nil && elsewhere.NodeID != "" && proxy != nil && proxy.Available() {
		ctx, cancel := context.WithTimeout(h.conn.ctx, srv.cfg.PrepareWait)
		defer cancel()
		if place, err = proxy.Mirror(ctx, st, index); err != nil {
			return nil, nil, err
		}
		shard, elsewhere = place.Here()
	}
	if shard == nil {
		return nil, nil, unservedShard(elsewhere)
	}
	return place, shard, nil
}

func unservedShard(e *stream.Elsewhere) *stream.Error {
	if e.Lost {
		return stream.LostShardError()
	}
	refusal := refuse(wire.CodeShardUnavailable, "this broker cannot serve the shard at the moment")
	refusal.Reason = reasonOf(e)
	return refusal
}

func (h *httpSession) register(index uint32, from wire.Start, shape stream.Shape) (*registration, error) {
	place, shard, err := h.locate(index)
	if err != nil {
		return nil, err
	}
	r, err := h.session().register(place, shard, stream.SubscribeOptions{
		ID: h.conn.srv.subIDs.Add(1), Start: from, Shape: shape, Offsets: true, Lagged: true,
		Conn: h.conn.remote, Principal: principalLabel(h.principal.Tenant, h.principal.Subject),
	})
	if errors.Is(err, stream.ErrNotLeader) {
		return nil, unservedShard(gone(place))
	}
	return r, err
}

func (h *httpSession) Subscribe(index uint32, from wire.Start, shape stream.Shape) (httpapi.Subscription, error) {
	r, err := h.register(index, from, shape)
	if err != nil {
		return nil, err
	}
	return httpSubscription{h, r}, nil
}

type httpSubscription struct {
	of *httpSession
	r  *registration
}

func (s httpSubscription) StartOffset() uint64 { return s.r.sub.StartOffset() }
func (s httpSubscription) Cancel()             { s.r.cancel() }

func (s httpSubscription) Deliver(out transport.SendStream, done func(stream.End)) {
	start := s.of.session().track(s.r, logObject(s.of.name), s.of.allowed)
	start(out, done)
}
