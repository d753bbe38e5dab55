package fleet

import (
	"context"

	"felix.dev/felix/broker/admin"
)

// Cordoner is implemented by a Cluster that can cordon a broker.
type Cordoner interface {
	CordonBroker(ctx context.Context, node, requestID string) error
}

var _, _ Cordoner = (*clusterClient)(nil), (*admin.Client)(nil)

func (c *clusterClient) CordonBroker(ctx context.Context, node, requestID string) error {
	return c.mutate(ctx, func(ctx context.Context, a *admin.Client) error { return a.CordonBroker(ctx, node, requestID) })
}
