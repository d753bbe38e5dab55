package fleet

import (
	"context"

	"felix.dev/felix/broker/admin"
)

var _ Cluster = (*clusterClient)(nil)

// ClusterStatus returns the status from a broker that can reach the majority or, failing that, the first one that
// knows the groups. A broker on an empty volume does not, so its status would hide a loss of quorum.
func (c *clusterClient) ClusterStatus(ctx context.Context) (admin.ClusterStatus, error) {
	var best *admin.ClusterStatus
	err := c.read(ctx, func(ctx context.Context, a *admin.Client) error {
		st, err := a.ClusterStatus(ctx)
		if err != nil {
			return err
		}
		if best == nil || st.Problem == "" || len(best.Groups) == 0 && len(st.Groups) > 0 {
			best = &st
		}
		if st.Problem != "" {
			return &admin.Error{Code: admin.CodeNoLeader, Message: st.Problem, Retry: admin.RetryAfter}
		}
		return nil
	})
	if best != nil {
		return *best, nil
	}
	return admin.ClusterStatus{}, err
}

func (c *clusterClient) DrainBroker(ctx context.Context, node, requestID string) error {
	return c.mutate(ctx, func(ctx context.Context, a *admin.Client) error { return a.DrainBroker(ctx, node, requestID) })
}

func (c *clusterClient) UndrainBroker(ctx context.Context, node, requestID string) error {
	return c.mutate(ctx, func(ctx context.Context, a *admin.Client) error { return a.UndrainBroker(ctx, node, requestID) })
}

func (c *clusterClient) RemoveBroker(ctx context.Context, node string, force bool, requestID string) error {
	return c.mutate(ctx, func(ctx context.Context, a *admin.Client) error {
		return a.RemoveBroker(ctx, node, force, requestID)
	})
}

func (c *clusterClient) MoveReplica(ctx context.Context, group uint32, from, to, requestID string) error {
	return c.mutate(ctx, func(ctx context.Context, a *admin.Client) error {
		return a.MoveReplica(ctx, group, from, to, requestID)
	})
}

func (c *clusterClient) TransferLeader(ctx context.Context, group uint32, to, requestID string) error {
	return c.mutate(ctx, func(ctx context.Context, a *admin.Client) error {
		return a.TransferLeader(ctx, group, to, requestID)
	})
}

func (c *clusterClient) BalanceLeaders(ctx context.Context, requestID string) error {
	return c.mutate(ctx, func(ctx context.Context, a *admin.Client) error { return a.BalanceLeaders(ctx, requestID) })
}

func (c *clusterClient) SetCluster(ctx context.Context, change admin.ClusterChange, requestID string) error {
	return c.mutate(ctx, func(ctx context.Context, a *admin.Client) error { return a.SetCluster(ctx, change, requestID) })
}

// forLists returns a client with its own backoff. A long list can time out on every pod of a cluster that serves all
// other requests.
func (c *clusterClient) forLists() *clusterClient {
	scoped := *c
	scoped.backoffScope = "lists "
	return &scoped
}

func (c *clusterClient) Streams(ctx context.Context, tenant, namespace string) (streams []admin.Stream, err error) {
	err = c.forLists().read(ctx, func(ctx context.Context, a *admin.Client) error {
		streams, err = a.Streams(ctx, tenant, namespace)
		return err
	})
	return streams, err
}

func (c *clusterClient) Stream(ctx context.Context, name admin.Name) (s admin.Stream, err error) {
	err = c.read(ctx, func(ctx context.Context, a *admin.Client) error {
		s, err = a.Stream(ctx, name)
		return err
	})
	return s, err
}

func (c *clusterClient) CreateStream(ctx context.Context, spec admin.StreamSpec, requestID string) (s admin.Stream, created bool, err error) {
	err = c.mutate(ctx, func(ctx context.Context, a *admin.Client) error {
		s, created, err = a.CreateStream(ctx, spec, requestID)
		return err
	})
	return s, created, err
}

func (c *clusterClient) UpdateStream(ctx context.Context, name admin.Name, change admin.StreamChange) (s admin.Stream, err error) {
	err = c.mutate(ctx, func(ctx context.Context, a *admin.Client) error {
		s, err = a.UpdateStream(ctx, name, change)
		return err
	})
	return s, err
}

// DemoteStream turns a stream into a standby. It is not part of Cluster, which other packages implement.
func (c *clusterClient) DemoteStream(ctx context.Context, name admin.Name, req admin.DemoteRequest) (d admin.Demoted, err error) {
	err = c.mutate(ctx, func(ctx context.Context, a *admin.Client) error {
		d, err = a.DemoteStream(ctx, name, req)
		return err
	})
	return d, err
}

// DeleteStreamIf deletes a stream if it matches the condition, and otherwise fails with CodeConflict. A retried request
// may fail with CodeNotFound, which the caller should treat as success.
func (c *clusterClient) DeleteStreamIf(ctx context.Context, name admin.Name, only admin.StreamCondition) error {
	return c.mutate(ctx, func(ctx context.Context, a *admin.Client) error { return a.DeleteStreamIf(ctx, name, only) })
}
