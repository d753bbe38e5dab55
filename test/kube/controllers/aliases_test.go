//go:build controllers

package controllers

import (
	"context"
	"sync"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/controllers/fleet/fleettest"
)

// nodeAliases gives brokers node ids that differ from their pod names, without changing their addresses. It has no
// effect until an alias is set.
type nodeAliases struct {
	*fleettest.World
	after func(call string) // called after each admin request that changes something
	mu    sync.Mutex
	names map[string]string // node ids by pod name
}

// setAlias sets the node id of the broker in a pod.
func (m *nodeAliases) setAlias(pod, node string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.names == nil {
		m.names = map[string]string{}
	}
	m.names[pod] = node
}

func (m *nodeAliases) node(pod string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if node, masked := m.names[pod]; masked {
		return node
	}
	return pod
}

func (m *nodeAliases) pod(node string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	for pod, each := range m.names {
		if each == node {
			return pod
		}
	}
	return node
}

// Dial returns a cluster client that applies the aliases.
func (m *nodeAliases) Dial(ctx context.Context, target fleet.Target) (fleet.Cluster, error) {
	c, err := m.World.Dial(ctx, target)
	if err != nil {
		return nil, err
	}
	return &aliasedCluster{Cluster: c, cacheAPI: m.Sim(target.Broker), mask: m}, nil
}

type cacheAPI = fleet.Caches

type aliasedCluster struct {
	fleet.Cluster
	cacheAPI
	mask *nodeAliases
}

func (c *aliasedCluster) ClusterStatus(ctx context.Context) (admin.ClusterStatus, error) {
	st, err := c.Cluster.ClusterStatus(ctx)
	st.Asked, st.Leader = c.mask.node(st.Asked), c.mask.node(st.Leader)
	for i := range st.Brokers {
		st.Brokers[i].Node = c.mask.node(st.Brokers[i].Node)
	}
	for i := range st.Groups {
		g := &st.Groups[i]
		g.Leader = c.mask.node(g.Leader)
		for j := range g.Target {
			g.Target[j] = c.mask.node(g.Target[j])
		}
		for j := range g.Members {
			g.Members[j].Node = c.mask.node(g.Members[j].Node)
		}
	}
	for i := range st.Moves {
		st.Moves[i].From, st.Moves[i].To = c.mask.node(st.Moves[i].From), c.mask.node(st.Moves[i].To)
	}
	return st, err
}

func (c *aliasedCluster) DrainBroker(ctx context.Context, node, request string) error {
	defer c.mask.after("DrainBroker")
	return c.Cluster.DrainBroker(ctx, c.mask.pod(node), request)
}

func (c *aliasedCluster) UndrainBroker(ctx context.Context, node, request string) error {
	defer c.mask.after("UndrainBroker")
	return c.Cluster.UndrainBroker(ctx, c.mask.pod(node), request)
}

func (c *aliasedCluster) RemoveBroker(ctx context.Context, node string, force bool, request string) error {
	defer c.mask.after("RemoveBroker")
	return c.Cluster.RemoveBroker(ctx, c.mask.pod(node), force, request)
}

func (c *aliasedCluster) MoveReplica(ctx context.Context, group uint32, from, to, request string) error {
	defer c.mask.after("MoveReplica")
	return c.Cluster.MoveReplica(ctx, group, c.mask.pod(from), c.mask.pod(to), request)
}

func (c *aliasedCluster) TransferLeader(ctx context.Context, group uint32, to, request string) error {
	defer c.mask.after("TransferLeader")
	return c.Cluster.TransferLeader(ctx, group, c.mask.pod(to), request)
}

func (c *aliasedCluster) BalanceLeaders(ctx context.Context, request string) error {
	defer c.mask.after("BalanceLeaders")
	return c.Cluster.BalanceLeaders(ctx, request)
}

func (c *aliasedCluster) SetCluster(ctx context.Context, change admin.ClusterChange, request string) error {
	defer c.mask.after("SetCluster")
	return c.Cluster.SetCluster(ctx, change, request)
}
