package replica

import "slices"

// sources returns the brokers to fetch from, in order. sender is the leader whose snapshot is being installed, or empty.
//
// The preferred source comes first, so an unreachable broker costs one timeout instead of one per shard. A replica
// cannot vote during an install, so those timeouts can leave the group without a leader.
func (g *Group) sources(sender string) []string {
	nodes := slices.Clone(g.cfg.Peers())
	if sender != "" && !slices.Contains(nodes, sender) { // the catalog can lag
		nodes = append(nodes, sender)
	}
	if preferred := g.preferredSource.Load(); preferred != nil {
		if i := slices.Index(nodes, *preferred); i > 0 {
			nodes[0], nodes[i] = nodes[i], nodes[0]
		}
	}
	return nodes
}

// preferSource makes the following fetches try node first.
func (g *Group) preferSource(node string) { g.preferredSource.Store(&node) }
