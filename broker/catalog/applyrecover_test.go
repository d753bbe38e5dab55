package catalog

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestRecoverCluster(t *testing.T) {
	const resume = 1 << 50
	c := bootstrapCluster(t, 3)
	c.create("memory", Memory, ownedBy(1), ownedBy(2))
	c.create("quorum", Quorum, inGroup(1))
	durable := c.create("durable", Durable, ownedBy(1), ownedBy(2))
	c.do(BeginMove{MoveShard{Name: name("durable"), Incarnation: durable.Incarnation, Shard: 1, Epoch: 1, To: "n3"}})
	c.do(SealStream{Name: name("deleting"), Incarnation: c.create("deleting", Durable, ownedBy(3)).Incarnation})
	c.do(DeleteStream{Name: name("deleted"), Incarnation: c.create("deleted", Quorum, inGroup(1)).Incarnation, Ends: []uint64{2 * resume}})
	c.do(SetDraining{Node: "n2", Draining: true})

	c.wantRejected(RecoverCluster{Cluster: "c2", Survivor: "n9", Resume: resume}, ErrNoBroker)
	c.do(RecoverCluster{Cluster: "c2", Survivor: "n2", Resume: resume})
	encoded(t, c.state)

	if b := c.state.Brokers(); c.state.Cluster() != "c2" || len(b) != 1 || b[0].NodeID != "n2" || b[0].Draining {
		t.Errorf("cluster %s has brokers %+v", c.state.Cluster(), b)
	}
	c.wantRejected(RegisterBroker{Broker: member(1)}, ErrRemoved)
	for _, g := range c.state.Groups() {
		if !slices.Equal(g.Target, []string{"n2"}) {
			t.Errorf("group %+v", g)
		}
	}
	survivor := ShardPlace{Owner: "n2", Instance: "i2", Epoch: 2}
	for s, want := range map[string][]ShardPlace{"memory": {survivor, survivor}, "durable": {durable.Places[0], survivor}} {
		if diff := cmp.Diff(c.state.Lookup(name(s)).Places, want); diff != "" {
			t.Errorf("%s (-got +want):\n%s", s, diff)
		}
	}
	grown := c.do(UpdateStream{Name: name("quorum"), Change: Change{Shards: new(uint32(2))}, Places: []ShardPlace{inGroup(2)}}).Entry
	got := [][]uint64{
		c.state.Lookup(name("memory")).StartOffsets(),
		grown.FirstOffsets,
		c.create("unknown", Quorum, inGroup(1)).FirstOffsets,
		c.create("deleting", Quorum, inGroup(1)).FirstOffsets,
		c.create("deleted", Quorum, inGroup(1), inGroup(2)).FirstOffsets,
	}
	want := [][]uint64{{resume, resume}, {0, resume}, {resume}, {resume}, {2*resume + 1 + recoveryMargin, resume}}
	if diff := cmp.Diff(got, want); diff != "" {
		t.Errorf("first offsets (-got +want):\n%s", diff)
	}
}
