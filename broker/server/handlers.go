package server

import (
	"context"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/wire"
)

// handlers holds the optional requests by message type, and the feature bits that advertise them. It is written only
// during package initialization.
var handlers = struct {
	shard      map[string]*shardHandler[wire.ShardRequest]
	session    map[string]func(*session, wire.Message) error
	features   wire.Features
	featuresHi wire.FeaturesHi
}{
	shard:   map[string]*shardHandler[wire.ShardRequest]{},
	session: map[string]func(*session, wire.Message) error{},
}

// shardHandler serves one type of request at the leader of its shard.
type shardHandler[M wire.ShardRequest] struct {
	features   wire.Features
	featuresHi wire.FeaturesHi
	action     auth.Action
	// needsLog rejects Memory streams.
	needsLog bool
	// responseBytes is reserved while the request is in flight.
	responseBytes int64
	// validate, if set, checks the request before it is routed.
	validate func(M) error
	// inline, if set, is tried first on the stream's read loop. It must not block, and returns nil to defer to serve.
	inline func(*call, M) wire.Message
	// serve may block until ctx ends. An error that wraps stream.ErrNotLeader promises that nothing was changed, and
	// the request is routed again.
	serve func(context.Context, *call, M) (wire.Message, error)
	// serveAll replaces serve for requests that are cheaper in batches. All calls have the same shard and message type.
	// It calls finish once for each of them, on the calling goroutine and before it returns.
	serveAll func(ctx context.Context, calls []*call, finish finishFunc)
}

// finishFunc receives the outcome of a call.
type finishFunc func(c *call, response wire.Message, err error)

// handleShard registers and advertises a shard request. Call it from a package-level variable declaration.
func handleShard[M wire.ShardRequest](h shardHandler[M]) struct{} {
	untyped := &shardHandler[wire.ShardRequest]{
		action: h.action, needsLog: h.needsLog, responseBytes: h.responseBytes, serveAll: h.serveAll,
		serve: func(ctx context.Context, c *call, m wire.ShardRequest) (response wire.Message, err error) {
			if h.serveAll == nil {
				return h.serve(ctx, c, typed[M](m))
			}
			h.serveAll(ctx, []*call{c}, func(_ *call, r wire.Message, e error) { response, err = r, e })
			return response, err
		},
	}
	if h.validate != nil {
		untyped.validate = func(m wire.ShardRequest) error { return h.validate(typed[M](m)) }
	}
	if h.inline != nil {
		untyped.inline = func(c *call, m wire.ShardRequest) wire.Message { return h.inline(c, typed[M](m)) }
	}
	var m M
	handlers.shard[m.MessageType()] = untyped
	return handleSession(h.features, h.featuresHi, func(s *session, m M) error {
		s.serveShardRequest(untyped, m)
		return nil
	})
}

// handleSession registers and advertises a request that runs on its stream's read loop. An error ends the stream.
func handleSession[M wire.Message](features wire.Features, featuresHi wire.FeaturesHi, serve func(*session, M) error) struct{} {
	var m M
	handlers.session[m.MessageType()] = func(s *session, m wire.Message) error { return serve(s, typed[M](m)) }
	handlers.features |= features
	handlers.featuresHi |= featuresHi
	return struct{}{}
}

func typed[M wire.Message](m wire.Message) M {
	v, ok := m.(M)
	if !ok {
		panic("server: invariant: a message type has one Go type: " + m.MessageType())
	}
	return v
}
