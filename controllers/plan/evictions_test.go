package plan

import (
	"slices"
	"testing"
	"time"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

func TestEvictions(t *testing.T) {
	fail := func(ordinals ...int) func(*Observed) {
		return func(o *Observed) {
			for _, n := range ordinals {
				unready(o, n, time.Second, "")
				down(o, BrokerOf(o.Cluster, o.Pods[n].Name).Node)
			}
		}
	}
	drain := func(o *Observed) {
		b := BrokerOf(o.Cluster, o.Pods[2].Name)
		b.Draining, b.Voter, b.Replicas, b.Leads, b.Shards = true, false, 0, 0, 0
		for i := range o.Cluster.Groups {
			g := &o.Cluster.Groups[i]
			g.Members = slices.DeleteFunc(g.Members, func(m admin.ClusterMember) bool { return m.Node == b.Node })
		}
	}
	for name, c := range map[string]struct {
		change         func(*Observed)
		ready, unready bool
		drained        int
	}{
		"healthy":                   {change: fail(), ready: true},
		"one broker down":           {change: fail(1), unready: true},
		"two brokers down":          {change: fail(0, 1)},
		"no status":                 {change: func(o *Observed) { fail(1)(o); o.Cluster = nil }},
		"draining":                  {change: func(o *Observed) { o.Cluster.Brokers[2].Draining = true }},
		"two voters left":           {change: drain, drained: 1},
		"one of two voters unready": {change: func(o *Observed) { drain(o); unready(o, 1, time.Second, "") }, drained: 1},
	} {
		for _, state := range []v1alpha1.State{v1alpha1.StateReconcile, v1alpha1.StatePaused} {
			s := settled(t, 3)
			s.want.State = state
			p := Next(observed(s, c.change), s.want)
			if p.InSync != c.ready || p.UnreadyEvictable != c.unready || state == v1alpha1.StatePaused && len(p.Drained) != c.drained {
				t.Errorf("%s, %s: evict ready %t, unready %t, drained %v", name, state, p.InSync, p.UnreadyEvictable, p.Drained)
			}
		}
	}
}
