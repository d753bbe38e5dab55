package plan

import (
	"maps"
	"slices"
	"strings"

	"pgregory.net/rapid"

	"felix.dev/felix/broker/admin"
)

// simVolume models the Durable shards on a volume, and the volume's node.
type simVolume struct {
	shards      int
	unverified  int  // ticks until the last shard that left is verified by its new owner
	cordoned    bool // the node is cordoned
	doomed      bool // the node is removed as soon as the pod's eviction is allowed
	replace     bool
	terminating bool
}

// useLocalVolumes binds the volumes to their nodes and stores Durable shards on each.
func (w *testEnv) useLocalVolumes(shards int) {
	w.local, w.spare = true, true
	for _, c := range w.claims {
		c.shards = shards
	}
}

// stepVolumes removes released PVCs, and moves shards off draining brokers and onto brokers that have few.
func (w *testEnv) stepVolumes() {
	maps.DeleteFunc(w.claims, func(ordinal int32, c *simClaim) bool { return c.terminating && w.pods[ordinal] == nil })
	serving := slices.DeleteFunc(slices.Sorted(maps.Keys(w.claims)), func(ordinal int32) bool {
		b := w.cluster.brokers[w.node(ordinal)]
		return b == nil || !b.up || !w.runs(ordinal)
	})
	draining := func(ordinal int32) bool {
		b := w.cluster.brokers[w.node(ordinal)]
		return b.draining || b.cordoned
	}
	for _, source := range serving {
		from := w.claims[source]
		from.unverified = max(0, from.unverified-1)
		for _, target := range serving {
			if to := w.claims[target]; from.shards > 0 && !draining(target) && (draining(source) || from.shards > to.shards+1) {
				from.shards, to.shards, from.unverified = from.shards-1, to.shards+1, 8
				break
			}
		}
	}
}

func (w *testEnv) observeVolumes(o *Observed) {
	o.SpareNode = w.spare
	if o.Cluster != nil && w.local && !w.cluster.unfinalized {
		o.Cluster.Format = &admin.FormatVersions{Finalized: formatCordons}
	}
	for i := range o.Claims {
		seen := &o.Claims[i]
		c := w.claims[seen.Ordinal]
		seen.NodeBound, seen.Replace, seen.Terminating = w.local, c.replace, c.terminating
		if c.cordoned {
			seen.Cordoned = "node-" + c.uid
		}
		if b := BrokerOf(o.Cluster, plainNode(seen.Ordinal)); b != nil {
			if w.local && !b.Draining {
				b.MemoryShards = 1
			}
			b.Shards = c.shards + b.MemoryShards
			if c.unverified > 0 { // the last report of a broker outlives the broker
				b.Facts = &admin.BrokerFacts{Ready: true, UnconfirmedCopies: 1}
			}
		}
	}
}

// drainNodes evicts a pod from a doomed node if the last plan's budget allows it, and removes that node.
func (s *simOperator) drainNodes() {
	w := s.w
	for _, ordinal := range slices.Sorted(maps.Keys(w.claims)) {
		c, p := w.claims[ordinal], w.pods[ordinal]
		if !c.doomed || p == nil || !w.runs(ordinal) || w.set == nil {
			continue
		}
		if !slices.Contains(s.last.Drained, plainNode(ordinal)) && (!s.last.InSync || !inSync(s)) && (!s.last.UnreadyEvictable || p.ready) {
			continue
		}
		s.log = append(s.log, "evict "+plainNode(ordinal))
		s.checkDisposable(ordinal)
		c.lost, c.cordoned, c.doomed = "its node was deleted", false, false
		delete(w.pods, ordinal)
	}
}

// checkDisposable records a violation if the cluster needs the volume with the given ordinal.
func (s *simOperator) checkDisposable(ordinal int32) {
	c, cluster := s.w.claims[ordinal], s.w.cluster
	if c.shards > 0 || c.unverified > 0 {
		s.violation("volume %d was destroyed with %d shards; unverified copy: %t", ordinal, c.shards, c.unverified > 0)
	}
	for _, g := range cluster.groups {
		if m := cluster.member(g, s.w.node(ordinal)); m != nil && m.instance == c.instance && !cluster.survives(g, m.node) {
			s.violation("volume %d was destroyed, but group %d needs it", ordinal, g.id)
		}
	}
}

func volumeEvent(name string, change func(*simVolume)) event {
	return event{name, func(t *rapid.T, s *simOperator) {
		for _, ordinal := range rapid.SliceOfN(rapid.Int32Range(0, 4), 1, 3).Draw(t, "volumes") {
			if c := s.w.claims[ordinal]; c != nil && s.w.local {
				change(&c.simVolume)
			}
		}
		s.drainNodes() // before the operator has seen the cordon
	}}
}

var nodeEvents = []event{
	volumeEvent("nodes are cordoned", func(v *simVolume) { v.cordoned = true }),
	volumeEvent("nodes are drained and deleted", func(v *simVolume) { v.cordoned, v.doomed = true, true }),
	volumeEvent("nodes are uncordoned", func(v *simVolume) { v.cordoned, v.doomed = false, false }),
	volumeEvent("volumes are to be replaced", func(v *simVolume) { v.replace = true }),
	volumeEvent("replacements are withdrawn", func(v *simVolume) { v.replace = false }),
	{"spare nodes appear or disappear", func(_ *rapid.T, s *simOperator) { s.w.spare = s.w.local && !s.w.spare }},
}

// uncordonAsAdvised lets the drains run, and uncordons each node on which the plan cannot restart a pod.
func (s *simOperator) uncordonAsAdvised() {
	for advised := s.w.local; advised; {
		advised = false
		p, _ := s.settle(600)
		for _, c := range s.w.claims {
			if c.cordoned && slices.ContainsFunc(p.Waits, func(w Wait) bool { return strings.Contains(w.Message, "node-"+c.uid+"; uncordon") }) {
				c.cordoned, c.doomed, advised = false, false, true
			}
		}
	}
}

// endMaintenance withdraws what cannot finish: cordons without a drain, and all evacuations of a single broker.
func (s *simOperator) endMaintenance() {
	s.w.spare = s.w.local
	for _, c := range s.w.claims {
		if s.want.Replicas == 1 {
			c.doomed, c.replace = false, false
		}
		c.cordoned = c.doomed
	}
}
