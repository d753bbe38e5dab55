package server

import (
	"errors"
	"log/slog"
	"slices"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// maxVia is how many relays a stream may come through.
const maxVia = 8

// streamShards tells how many shards a stream has. To know that is to know that it
// exists, which whoever may do anything in the tenant may.
func (s *session) streamShards(m *wire.StreamShards) error {
	d, refusal := s.describe(m)
	if refusal != nil {
		s.refuseRequest(refusal)
		return nil
	}
	view := &wire.StreamShardsView{RequestID: m.RequestID, Shards: d.Shards, Routing: d.Routing}
	if m.Details && d.Shards > 0 {
		view.Details = &d.Details
	}
	s.answer(view)
	return nil
}

// describe is what the session may know of a stream; no shards: there is none.
func (s *session) describe(m *wire.StreamShards) (d Description, refusal *stream.Error) {
	// First of all: to find anything out, this relay might have to wait for itself.
	if id := s.srv.cfg.RelayID; id != "" && (slices.Contains(m.Via, id) || len(m.Via) >= maxVia) {
		return d, s.srv.loop(m)
	}
	name := stream.Name{Tenant: m.TenantID, Namespace: m.Namespace, Stream: m.Stream}
	if s.srv.cfg.Describe == nil {
		st, refusal := s.known(name)
		if refusal != nil || st == nil {
			return d, refusal
		}
		return Description{Shards: uint32(len(st.Places())), Routing: st.Routing}, nil
	}
	if refusal := s.mayKnowOf(name); refusal != nil {
		return d, refusal
	}
	d, err := s.srv.cfg.Describe(name, m.Via)
	if err != nil && !isNotFound(err) {
		return d, asRefusal(err)
	}
	return d, nil
}

// loop refuses to look upstream for a relay that is downstream of this one.
func (s *Server) loop(m *wire.StreamShards) *stream.Error {
	s.log.Error("relay chain has a loop or is too long, rejecting requests",
		slog.String("relay", s.cfg.RelayID), slog.Any("via", m.Via))
	return refuseAfter(wire.CodeShardUnavailable, "relay_loop", loopRetry,
		"relay chain has a loop or is too long")
}

// loopRetry is when it is worth asking again whether somebody has untied relays.
const loopRetry = 5 * time.Second

// shardOwners lists the shards of a stream and who serves them.
func (s *session) shardOwners(m *wire.ShardOwners) error {
	view := &wire.ShardOwnersView{RequestID: m.RequestID}
	name := m.Name
	if m.Kind == wire.OwnersOfCache {
		name = wire.CacheLogPrefix + name
	}
	if m.Kind == wire.OwnersOfStream || m.Kind == wire.OwnersOfCache {
		st, refusal := s.known(stream.Name{Tenant: m.TenantID, Namespace: m.Namespace, Stream: name})
		if refusal != nil {
			s.refuseRequest(refusal)
			return nil
		}
		if st != nil {
			hidden := s.alwaysProxied()
			for i, p := range st.Places() {
				owner := wire.ShardOwner{Shard: uint32(i)}
				if !hidden {
					owner = s.srv.ownerOf(i, p)
				}
				view.Owners = append(view.Owners, owner)
			}
		}
	}
	s.answer(view)
	return nil
}

// logObject returns the stream or the whole cache whose log has a name.
func logObject(name stream.Name) wire.Target {
	return (&wire.Subscribe{TenantID: name.Tenant, Namespace: name.Namespace, Stream: name.Stream}).Object()
}

func isNotFound(err error) bool {
	e, ok := errors.AsType[*stream.Error](err)
	return ok && e.Code == wire.CodeNotFound
}

// mayKnowOf says whether the session may know of a stream of its tenant: at home of all
// of them, elsewhere of those that it may use.
func (s *session) mayKnowOf(name stream.Name) *stream.Error {
	if name.Tenant != s.principal.Tenant {
		return forbiddenTenant()
	}
	if s.principal.AtHome() {
		return nil
	}
	object, write := logObject(name), auth.StreamPublish
	if object.Cache {
		write = auth.CacheWrite
	}
	_, refusal := s.authorize(readAction(&object), object)
	if refusal != nil && refusal.Code == wire.CodeForbidden {
		_, refusal = s.authorize(write, object)
	}
	return refusal
}

// known finds a stream of the session's tenant; nil: there is none of that name.
func (s *session) known(name stream.Name) (*stream.Stream, *stream.Error) {
	if refusal := s.mayKnowOf(name); refusal != nil {
		return nil, refusal
	}
	st, err := s.srv.lookup(logObject(name))
	if isNotFound(err) {
		return nil, nil //nolint:nilnil // documented: no such stream
	}
	if err != nil {
		return nil, asRefusal(err)
	}
	return st, nil
}
