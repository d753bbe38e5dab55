package fleet

import (
	"context"

	"felix.dev/felix/broker/admin"
)

// Upgrades is implemented by a Cluster that can finalize an upgrade.
type Upgrades interface {
	Finalize(ctx context.Context, requestID string) (admin.FormatVersions, error)
}

var _, _ Upgrades = (*clusterClient)(nil), (*admin.Client)(nil)

func (c *clusterClient) Finalize(ctx context.Context, requestID string) (v admin.FormatVersions, err error) {
	err = c.mutate(ctx, func(ctx context.Context, a *admin.Client) error {
		v, err = a.Finalize(ctx, requestID)
		return err
	})
	return v, err
}
