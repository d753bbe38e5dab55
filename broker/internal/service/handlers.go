package service

import (
	"context"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/wire"
)

// Handlers maps the message type of each shard request to its handler. It is constant after package initialization.
var Handlers = map[string]*Handler{}

// Handler is a TypedHandler that accepts any wire.ShardRequest, so that all handlers fit in one map.
type Handler = TypedHandler[wire.ShardRequest]

// TypedHandler serves one type of request at the leader of its shard.
type TypedHandler[M wire.ShardRequest] struct {
	// Features and FeaturesHi advertise the request to clients.
	Features   wire.Features
	FeaturesHi wire.FeaturesHi
	Action     auth.Action
	// Serve handles the request and may block until ctx ends. It may return stream.ErrNotLeader only if it changed
	// nothing, because the request is then routed again.
	Serve func(context.Context, *Call, M) (wire.Message, error)
	// ServeAll replaces Serve for requests that are cheaper in batches. All calls have the same shard and message type.
	// ServeAll calls finish once for each call, on the calling goroutine and before it returns.
	ServeAll func(ctx context.Context, calls []*Call, finish FinishFunc)

	needsLog      bool          // whether the request is invalid for a Memory stream
	responseBytes int64         // bytes reserved for the response while the request is in flight
	validate      func(M) error // if set, checks the request before it is routed
	// confirmsMissing is set if a stale catalog must not make the request report its stream or shard as missing.
	confirmsMissing bool
	// local is set if every broker and relay serves the request itself, without routing it.
	local bool
	// locate, if set, sets the Location of a request that no shard serves. Leader is nil if this broker serves it.
	locate func(*Call) error
	// filter, if set, removes the parts of a local or forwarded response that the session may not see.
	filter func(context.Context, *Call, wire.Message) error
	// inline, if set, is tried first on the session's goroutine. It must not block, and returns nil to defer to Serve.
	inline func(*Call, M) wire.Message
}

// FinishFunc receives the outcome of a call.
type FinishFunc func(c *Call, response wire.Message, err error)

// Untyped converts h to an entry of Handlers.
func (h TypedHandler[M]) Untyped() *Handler {
	untyped := &Handler{
		Features: h.Features, FeaturesHi: h.FeaturesHi, Action: h.Action, ServeAll: h.ServeAll,
		needsLog: h.needsLog, confirmsMissing: h.confirmsMissing, responseBytes: h.responseBytes, local: h.local, locate: h.locate, filter: h.filter,
		Serve: func(ctx context.Context, c *Call, m wire.ShardRequest) (response wire.Message, err error) {
			if h.ServeAll == nil {
				return h.Serve(ctx, c, As[M](m))
			}
			h.ServeAll(ctx, []*Call{c}, func(_ *Call, r wire.Message, e error) { response, err = r, e })
			return response, err
		},
	}
	if h.validate != nil {
		untyped.validate = func(m wire.ShardRequest) error { return h.validate(As[M](m)) }
	}
	if h.inline != nil {
		untyped.inline = func(c *Call, m wire.ShardRequest) wire.Message { return h.inline(c, As[M](m)) }
	}
	return untyped
}

// handle registers a shard request. Call it from a package-level variable declaration.
func handle[M wire.ShardRequest](h TypedHandler[M]) struct{} {
	var m M
	Handlers[m.MessageType()] = h.Untyped()
	return struct{}{}
}

// As converts a message to the Go type M. The caller must have selected M by the message's type name.
func As[M wire.Message](m wire.Message) M {
	v, ok := m.(M)
	if !ok {
		panic("service: invariant: a message type has one Go type: " + m.MessageType())
	}
	return v
}
