package adminapi

import (
	"cmp"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/rules/problem"
)

// maxLostStreams limits the number of streams with lost shards that a cluster status lists. The rest are omitted.
const maxLostStreams = 100

// soleCopies describes the unreplicated shards in one version of the catalog. It is immutable.
type soleCopies struct {
	catalog *catalog.State
	byOwner map[string]problem.Streams
	lost    problem.Streams

	// The remaining fields are for a cluster status.
	lostNames []string                // unlike lost, it includes streams that are being deleted
	memory    map[string]memoryShards // by owner
	pinned    []admin.PinnedShard
}

type memoryShards struct {
	count   int
	streams []string
}

// soleCopies visits the catalog's streams only if it has unreplicated shards, and has changed since the last call.
func (c *ClusterFacts) soleCopies(st *catalog.State) *soleCopies {
	known := c.copies.Load()
	if known != nil && known.describes(st) {
		return known
	}
	out := &soleCopies{catalog: st, byOwner: map[string]problem.Streams{}, memory: map[string]memoryShards{}}
	if st.OwnedShards() > 0 {
		for e := range st.All() {
			out.add(e)
		}
	}
	c.copies.Store(out)
	return out
}

// describes reports whether st differs from c.catalog at most in the members of Kafka groups.
func (c *soleCopies) describes(st *catalog.State) bool {
	return c.catalog.Version() == st.Version() && c.catalog.Cluster() == st.Cluster()
}

func (c *soleCopies) add(e *catalog.Entry) {
	lost := false
	var owners []string
	for shard := range e.Places {
		switch owner := e.Places[shard].Owner; {
		case c.catalog.ShardLost(e, uint32(shard)):
			lost = true
		case owner != "" && !slices.Contains(owners, owner):
			owners = append(owners, owner)
		}
	}
	if lost && len(c.lostNames) < maxLostStreams {
		c.lostNames = append(c.lostNames, e.Spec.Name.String())
	}
	if e.Deleting {
		return
	}
	if lost {
		c.lost = withStream(c.lost, e.Spec.Name)
	}
	for _, owner := range owners {
		c.byOwner[owner] = withStream(c.byOwner[owner], e.Spec.Name)
	}
	for shard := range e.Places {
		c.addAssignment(e, shard)
	}
}

func (c *soleCopies) addAssignment(e *catalog.Entry, shard int) {
	p := &e.Places[shard]
	if e.Spec.Durability == catalog.Memory {
		m := c.memory[p.Owner]
		m.count++
		if n := len(m.streams); n == 0 || n < admin.MaxMemoryStreams && m.streams[n-1] != e.Spec.Name.String() {
			m.streams = append(m.streams, e.Spec.Name.String())
		}
		c.memory[p.Owner] = m
	}
	if p.Pinned && len(c.pinned) < admin.MaxPinnedShards {
		node := p.Owner
		if p.Cause == catalog.CauseManual {
			node = cmp.Or(p.Moving, node)
		}
		c.pinned = append(c.pinned, admin.PinnedShard{Name: admin.Name(e.Spec.Name), Shard: uint32(shard), Node: node})
	}
}

func withStream(s problem.Streams, name catalog.Name) problem.Streams {
	s.Count++
	if len(s.Named) < problem.MaxPerReason {
		s.Named = append(s.Named, name.String())
	}
	return s
}

// addTo adds the lost streams, the pinned shards and each broker's Memory shards to a status.
func (c *soleCopies) addTo(out *admin.ClusterStatus) {
	out.LostStreams, out.PinnedShards = slices.Clone(c.lostNames), slices.Clone(c.pinned)
	for i := range out.Brokers {
		b := &out.Brokers[i]
		b.MemoryShards, b.MemoryStreams = c.memory[b.Node].count, slices.Clone(c.memory[b.Node].streams)
	}
}
