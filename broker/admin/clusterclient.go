package admin

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
)

// ClusterStatus returns the broker's view of the cluster. A standalone broker returns CodeNotFound.
func (c *Client) ClusterStatus(ctx context.Context) (ClusterStatus, error) {
	var st ClusterStatus
	_, err := c.do(ctx, http.MethodGet, "/v1/cluster", nil, nil, &st)
	return st, err
}

// DrainBroker starts moving all leaders, replicas and shards off a broker.
// ClusterStatus reports progress.
func (c *Client) DrainBroker(ctx context.Context, node, requestID string) error {
	return c.changeCluster(ctx, brokerPath(node)+"/drain", ClusterRequest{RequestID: requestID})
}

// CordonBroker starts moving a broker's sole durable copies to other brokers. Its Memory shards and its replicas of
// replicated Raft groups stay. It requires format version 9.
func (c *Client) CordonBroker(ctx context.Context, node, requestID string) error {
	return c.changeCluster(ctx, brokerPath(node)+"/cordon", ClusterRequest{RequestID: requestID})
}

// UndrainBroker cancels a drain or cordon, so that replicas and shards can be placed on the broker again.
func (c *Client) UndrainBroker(ctx context.Context, node, requestID string) error {
	return c.changeCluster(ctx, brokerPath(node)+"/undrain", ClusterRequest{RequestID: requestID})
}

// RemoveBroker permanently removes a drained broker. If force is set, the broker's unreplicated shards are abandoned.
func (c *Client) RemoveBroker(ctx context.Context, node string, force bool, requestID string) error {
	q := url.Values{}
	if force {
		q.Set("force", "true")
	}
	_, err := c.do(ctx, http.MethodDelete, brokerPath(node), q, ClusterRequest{RequestID: requestID}, nil)
	return err
}

// MoveReplica moves a Raft group's replica from one broker to another. Both are given by node id.
func (c *Client) MoveReplica(ctx context.Context, group uint32, from, to, requestID string) error {
	return c.changeCluster(ctx, groupPath(group)+"/move", ClusterRequest{RequestID: requestID, From: from, To: to})
}

// TransferLeader makes the given broker the group's leader. An empty node id selects the preferred leader.
// The cluster soon returns the group to its preferred leader; PinLeader makes the choice last.
func (c *Client) TransferLeader(ctx context.Context, group uint32, to, requestID string) error {
	return c.changeCluster(ctx, groupPath(group)+"/transfer", ClusterRequest{RequestID: requestID, To: to})
}

// BalanceLeaders transfers each group to its preferred leader, without the usual delays.
func (c *Client) BalanceLeaders(ctx context.Context, requestID string) error {
	return c.changeCluster(ctx, "/v1/cluster/balance", ClusterRequest{RequestID: requestID})
}

// SetCluster sets the replication factor, adds voters or groups, or turns automatic rebalancing on or off.
// It returns when the change is committed; ClusterStatus reports progress.
func (c *Client) SetCluster(ctx context.Context, change ClusterChange, requestID string) error {
	req := SetClusterRequest{RequestID: requestID, ClusterChange: change}
	_, err := c.do(ctx, http.MethodPatch, "/v1/cluster", nil, req, nil)
	return err
}

func (c *Client) changeCluster(ctx context.Context, path string, req ClusterRequest) error {
	_, err := c.do(ctx, http.MethodPost, path, nil, req, nil)
	return err
}

func brokerPath(node string) string { return "/v1/cluster/brokers/" + url.PathEscape(node) }

func groupPath(group uint32) string {
	return "/v1/cluster/groups/" + strconv.FormatUint(uint64(group), 10)
}
