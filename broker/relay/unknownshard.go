package relay

import (
	"context"
	"errors"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
)

// LacksShard reports whether upstream permanently rejects a subscription to a shard. A description does not show that a
// shard is absent, because a lagging broker describes a stream without confirming that its catalog is current.
func (r *Relay) LacksShard(ctx context.Context, name stream.Name, shard uint32) bool {
	c, err := r.client(ctx, name.Tenant)
	if err != nil {
		return false
	}
	sub, err := c.Subscribe(ctx, upstreamName(name), client.SubscribeConfig{Shard: shard, NoReconnect: true})
	if err == nil {
		_ = sub.Close() // Subscription.Close always returns nil
	}
	_, rejected := errors.AsType[*client.Error](err)
	return rejected && !errors.Is(err, client.ErrRetryable)
}
