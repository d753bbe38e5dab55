package fleet

import (
	"context"

	"felix.dev/felix/broker/admin"
)

// ConsumerGroups is implemented by a Cluster that can configure consumer groups.
type ConsumerGroups interface {
	GroupSettings(ctx context.Context, name admin.Name, group string) (admin.GroupSettings, error)
	ApplyGroup(ctx context.Context, name admin.Name, group string, cfg admin.GroupConfig) (admin.GroupSettings, error)
}

var _, _ ConsumerGroups = (*clusterClient)(nil), (*admin.Client)(nil)

// forGroupsOf returns a client with its own backoff. A group request waits for a shard's leader, so it can time out on
// every pod of a cluster that serves all other requests.
func (c *clusterClient) forGroupsOf(name admin.Name) *clusterClient {
	scoped := *c
	scoped.backoffScope = "groups of " + name.String() + " "
	return &scoped
}

func (c *clusterClient) GroupSettings(ctx context.Context, name admin.Name, group string) (settings admin.GroupSettings, err error) {
	err = c.forGroupsOf(name).read(ctx, func(ctx context.Context, a *admin.Client) error {
		settings, err = a.GroupSettings(ctx, name, group)
		return err
	})
	return settings, err
}

func (c *clusterClient) ApplyGroup(ctx context.Context, name admin.Name, group string, cfg admin.GroupConfig) (settings admin.GroupSettings, err error) {
	err = c.forGroupsOf(name).mutate(ctx, func(ctx context.Context, a *admin.Client) error {
		settings, err = a.ApplyGroup(ctx, name, group, cfg)
		return err
	})
	return settings, err
}
