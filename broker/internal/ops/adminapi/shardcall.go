package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/stream"
)

// shardCallTimeout limits one attempt of callShard, so that it notices the successor of an unresponsive leader.
const shardCallTimeout = 2 * time.Second

var errShardNotServed = errors.New("the shard has no available leader or owner")

// shardCall is an idempotent request to a shard, with a response of type R.
type shardCall[R any] interface {
	target() *logRequest
	serve(context.Context, *stream.Shard) (R, error)
}

func (req sealRequest) target() *logRequest { return &req.logRequest }
func (req markRequest) target() *logRequest { return &req.logRequest }
func (req idsRequest) target() *logRequest  { return &req.logRequest }

// callShard runs a request on the broker that serves its shard. It retries until ctx ends.
func callShard[R any](ctx context.Context, a Streams, method string, req shardCall[R]) (R, error) {
	for {
		if resp, err := callShardOnce(ctx, a, method, req); err == nil || !awaitRetry(ctx) {
			return resp, err
		}
	}
}

func callShardOnce[R any](ctx context.Context, a Streams, method string, req shardCall[R]) (resp R, err error) {
	ctx, cancel := context.WithTimeout(ctx, shardCallTimeout)
	defer cancel()
	if _, st := req.target().findShard(a.Registry); a.Peers != nil && st.Route.Node != "" {
		err = a.Peers.Transport.Call(ctx, st.Route.Node, method, req, &resp)
		return resp, err
	}
	return serveShardCall(ctx, a.Registry, req)
}

func serveShardCall[R any](ctx context.Context, streams *registry.Registry, req shardCall[R]) (resp R, err error) {
	_, st := req.target().findShard(streams)
	if st.Route.Local == nil || !streams.SealsEpochs() { // until a broker learns of the finalization, its writes have no epoch
		return resp, errShardNotServed
	}
	return req.serve(ctx, st.Route.Local)
}

func handleShardCall[Q shardCall[R], R any](s *Peers, streams *registry.Registry, method string) {
	s.Transport.HandleCall(method, func(ctx context.Context, _ string, body json.RawMessage) (any, error) {
		var req Q
		if err := json.Unmarshal(body, &req); err != nil {
			return nil, fmt.Errorf("broker: decode %s: %w", method, err)
		}
		return serveShardCall[R](ctx, streams, req)
	})
}
