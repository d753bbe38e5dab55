package followers

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"felix.dev/felix/broker/peer"
)

// method is the name of a peer call, with the types of its JSON bodies.
type method[Request, Response any] string

const (
	methodIndex   method[uint32, uint64]              = "reads.index"   // a follower asks the leader for a confirmed commit index
	methodCheck   method[uint32, bool]                = "reads.check"   // the leader asks whether a follower can serve
	methodCount   method[[]ShardID, []int]            = "reads.count"   // any broker asks how many subscriptions a follower serves
	methodLoad    method[ShardID, int]                = "reads.load"    // a crowded replica asks how many subscriptions another has
	methodCommits method[[]uint32, map[uint32]uint64] = "reads.commits" // a follower asks a voter for its commit indexes
)

// callTimeout limits each call, together with the wait for the follower to catch up.
const callTimeout = 500 * time.Millisecond

func (m method[Request, Response]) call(ctx context.Context, peers *peer.Transport, node string, request Request) (response Response, err error) {
	err = peers.Call(ctx, node, string(m), request, &response)
	return response, err
}

func (m method[Request, Response]) handle(peers *peer.Transport, serve func(context.Context, Request) (Response, error)) {
	peers.HandleCall(string(m), func(ctx context.Context, _ string, body json.RawMessage) (any, error) {
		var request Request
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, fmt.Errorf("decode %s: %w", m, err)
		}
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		return serve(ctx, request)
	})
}
