package catalog

import (
	"testing"

	"felix.dev/felix/broker/internal/base/capability"
)

func TestCordonedBrokerReceivesNoShards(t *testing.T) {
	cordon := CordonBroker{Node: "n2"}
	if got := Requires(cordon); got != capability.Cordons {
		t.Errorf("Requires(%+v): got %s, want %s", cordon, got, capability.Cordons)
	}
	c := bootstrapCluster(t, 2)
	c.do(Finalize{Version: 9})
	e := c.create("s", Durable, ownedBy(1))
	c.wantRejected(CordonBroker{Node: "n9"}, ErrNoBroker)
	c.do(cordon)
	c.do(RegisterBroker{Broker: member(2)})
	goldenCluster(t, "testdata/catalog-v10-cordon.json", c.state)

	move := BeginMove{MoveShard{Name: name("s"), Incarnation: e.Incarnation, Epoch: 1, To: "n2"}}
	c.wantRejected(move, ErrPlacement)
	c.wantRejected(CreateStream{Spec: StreamSpec{Name: name("x")}, Incarnation: incarnation(99), Places: []ShardPlace{ownedBy(2)}}, ErrPlacement)
	c.do(SetDraining{Node: "n2"})
	c.do(move)
}
