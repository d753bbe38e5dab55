package cluster

import (
	"testing"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/placement"
	"felix.dev/felix/internal/testkit"
)

// Each of two brokers has the only replica of one group, so moving one replica requires moving the other back.
func TestCompensatingMoveRespectsPinsAndExpiredPauses(t *testing.T) {
	st, now := catalog.New(), time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	apply := func(commands ...catalog.Command) {
		for _, cmd := range commands {
			var r catalog.Result
			st, r = st.Apply(st.Index()+1, cmd, now.Add(-2*catalog.CancelPause))
			testkit.Must(t, r.Err)
		}
	}
	apply(
		catalog.FoundCluster{Cluster: "c", Settings: catalog.Settings{Groups: 2, Replicas: 1}, Founder: catalog.Broker{NodeID: "a", Instance: "i", Peer: "a:1"}},
		catalog.RegisterBroker{Broker: catalog.Broker{NodeID: "b", Instance: "i", Peer: "b:1"}},
		catalog.SetTargets{Targets: []catalog.GroupTarget{{ID: 2, Nodes: []string{"b"}}}},
		catalog.ReportGroup{ID: 1, Term: 2, Leader: "a", Members: []catalog.Member{{Node: "a", Instance: "i", Voter: true}}},
		catalog.ReportGroup{ID: 2, Term: 2, Leader: "b", Members: []catalog.Member{{Node: "b", Instance: "i", Voter: true}}},
		catalog.CancelRebalance{},
	)
	g, _ := st.Group(1)
	move := func() ([]catalog.GroupTarget, bool) {
		return targetsOfMove(placement.View{State: st, Now: now}, &g, "a", "b")
	}
	if _, ok := move(); !ok {
		t.Error("the move is rejected without a pin")
	}
	apply(catalog.PinLeader{Group: 2, Node: "b"})
	if targets, ok := move(); ok {
		t.Errorf("the move %+v drops a pin or would be undone", targets)
	}
}
