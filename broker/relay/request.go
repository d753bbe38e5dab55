package relay

import (
	"context"
	"errors"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// Forward sends a shard request upstream and returns the leader's response. An error is a *stream.Error.
func (r *Relay) Forward(ctx context.Context, m wire.ShardRequest, origin *wire.Origin) (wire.Message, error) {
	tenant := m.Target().Tenant
	defer r.retainClient(tenant)()
	c, err := r.client(ctx, tenant)
	if err != nil {
		return nil, r.toStreamError(err)
	}
	response, err := c.Request(ctx, m, origin)
	if _, unsupported := errors.AsType[*client.UnsupportedError](err); unsupported {
		return nil, &stream.Error{
			Code: wire.CodeFeatureNotEnabled, Retry: wire.RetryFatal, Reason: m.MessageType(), Err: err,
			Message: "the shard's leader or an upstream relay does not support " + m.MessageType() + "; upgrade all brokers and relays",
		}
	}
	if err != nil {
		r.logDenial(tenant, err)
		return nil, r.toStreamError(err)
	}
	return response, nil
}

// retainClient keeps a tenant's upstream client open until the release function is called.
func (r *Relay) retainClient(tenant string) (release func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tenantRefs[tenant]++
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		decrement(r.tenantRefs, tenant)
	}
}
