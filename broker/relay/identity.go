package relay

import (
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// Identity implements stream.Identifier. It is unknown until the shard has subscribed upstream.
func (sh *shard) Identity() stream.Identity {
	if id := sh.identity.Load(); id != nil {
		return *id
	}
	return stream.Identity{}
}

// recordIdentity stores the identity that upstream reported for sub. If the stream's earlier subscriptions read another
// incarnation, it retires the stream and returns a retryable error, so that the relay never mixes their records.
func (sh *shard) recordIdentity(sub *client.Subscription) error {
	id := stream.Identity{Incarnation: sub.Incarnation(), First: sub.FirstOffset()}
	if id.Incarnation == "" {
		return nil
	}
	s := sh.stream
	s.upstreamIncarnation.CompareAndSwap(nil, &id.Incarnation)
	if *s.upstreamIncarnation.Load() != id.Incarnation {
		s.retire(stream.EndShutdown, "the stream was recreated")
		return &stream.Error{
			Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: stream.ReasonNotReady, Message: "the stream has just been recreated",
		}
	}
	sh.identity.Store(&id)
	return nil
}
