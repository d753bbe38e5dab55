package catalog

import (
	"bytes"
	"os"
	"slices"
	"testing"

	"felix.dev/felix/broker/internal/base/capability"
)

// finalizedCluster returns a cluster of n brokers that may use the rebalancing commands.
func finalizedCluster(t *testing.T, n int) *cluster {
	c := bootstrapCluster(t, n)
	c.do(Finalize{Version: VersionRebalancing})
	t.Cleanup(func() { encoded(t, c.state) })
	return c
}

func (c *cluster) assignment(e *Entry, shard uint32) ShardPlace {
	return c.state.Lookup(e.Spec.Name).Places[shard]
}

func (c *cluster) moveOf(e *Entry, shard uint32, to int, cause MoveCause) MoveShard {
	return MoveShard{Name: e.Spec.Name, Incarnation: e.Incarnation, Shard: shard, Epoch: c.assignment(e, shard).Epoch, To: node(to), Cause: cause}
}

func TestRebalancingCommandsRequireFinalization(t *testing.T) {
	for _, cmd := range everyRebalancingCommand() {
		if got := Requires(cmd); got != capability.Rebalancing || got.Version() != VersionRebalancing {
			t.Errorf("%T requires %v", cmd, got)
		}
	}
}

func TestCancelRebalanceCancelsOnlyItsMoves(t *testing.T) {
	c := finalizedCluster(t, 2)
	e := c.create("s", Durable, ownedBy(1), ownedBy(1), ownedBy(1))
	c.do(StartRebalance{})
	rebalance := c.moveOf(&e, 0, 2, CauseRebalance)
	c.do(BeginMove{rebalance})
	c.do(BeginMove{c.moveOf(&e, 1, 2, CauseDrain)})
	c.do(BeginMove{c.moveOf(&e, 2, 2, CauseManual)})
	encoded(t, c.state)
	c.do(CancelRebalance{})
	for shard, want := range []string{"", "n2", "n2"} {
		if p := c.assignment(&e, uint32(shard)); p.Moving != want {
			t.Errorf("shard %d: %+v", shard, p)
		}
	}
	c.wantRejected(FinishMove{rebalance}, ErrStale)
	c.wantRejected(BeginMove{c.moveOf(&e, 0, 2, CauseRebalance)}, ErrStale)
	if r := c.state.Rebalancing(); r.Request.Active || !r.Request.Cancelled || r.Automatic(epoch) || !r.Automatic(epoch.Add(CancelPause)) {
		t.Errorf("after the cancellation: %+v", r)
	}
	c.do(SetAutoRebalance{Enabled: true})
	c.do(BeginMove{c.moveOf(&e, 0, 2, CauseRebalance)})
}

func TestRequestedRebalanceRunsWhileAutomaticIsOff(t *testing.T) {
	c := finalizedCluster(t, 2)
	e := c.create("s", Durable, ownedBy(1))
	c.do(SetAutoRebalance{})
	move := BeginMove{c.moveOf(&e, 0, 2, CauseRebalance)}
	c.wantRejected(move, ErrStale)
	c.do(StartRebalance{})
	c.do(FinishRebalance{ID: 1})
	c.wantRejected(move, ErrStale)
	c.do(StartRebalance{})
	c.do(FinishRebalance{ID: 1}) // a delayed duplicate must not end the second request
	c.do(move)
}

func TestShardPins(t *testing.T) {
	c := finalizedCluster(t, 3)
	e := c.create("s", Durable, ownedBy(1))
	want := func(owner string, pinned bool) {
		t.Helper()
		if p := c.assignment(&e, 0); p.Owner != owner || p.Pinned != pinned || p.Moving != "" || p.Cause != CauseDrain {
			t.Fatalf("got %+v, want owner %s and pinned %v", p, owner, pinned)
		}
		encoded(t, c.state)
	}
	begin := func(to int, cause MoveCause) MoveShard {
		m := c.moveOf(&e, 0, to, cause)
		c.do(BeginMove{m})
		m.Cause = CauseDrain
		return m
	}
	pin := PinShard{Name: e.Spec.Name, Incarnation: e.Incarnation, Owner: "n1"}
	begin(2, CauseRebalance)
	c.do(pin)
	want("n1", true)
	c.wantRejected(BeginMove{c.moveOf(&e, 0, 2, CauseRebalance)}, ErrStale)
	c.do(CancelMove{begin(2, CauseDrain)})
	want("n1", true)
	c.do(FinishMove{begin(2, CauseDrain)})
	want("n2", false)
	c.wantRejected(pin, ErrStale)
	c.do(CancelMove{begin(3, CauseManual)})
	want("n2", false)
	begin(3, CauseRebalance)
	c.do(FinishMove{begin(3, CauseManual)})
	want("n3", true)
	pin.Owner = ""
	c.do(pin)
	want("n3", false)
	begin(2, CauseManual)
	c.do(RemoveBroker{Node: "n2", Force: true})
	want("n3", false)
	begin(1, CauseManual)
	c.do(RecoverCluster{Cluster: "c2", Survivor: "n3"})
	want("n3", false)
}

func TestLeaderPinLastsWhileTheBrokerHasAReplica(t *testing.T) {
	c := finalizedCluster(t, 3)
	retarget := func(nodes ...string) { c.do(SetTargets{Targets: []GroupTarget{{ID: 1, Nodes: nodes}}}) }
	want := func(pin string, target ...string) {
		t.Helper()
		if g, _ := c.state.Group(1); g.Pin != pin || !slices.Equal(g.Target, target) {
			t.Fatalf("got %+v, want pin %q and target %v", g, pin, target)
		}
		encoded(t, c.state)
	}
	c.wantRejected(PinLeader{Group: 1, Node: "n2"}, ErrPlacement)
	c.wantRejected(PinLeader{Group: 9}, ErrPlacement)
	retarget("n1", "n2")
	c.do(PinLeader{Group: 1, Node: "n2"})
	want("n2", "n2", "n1")
	retarget("n1", "n3", "n2")
	want("n2", "n2", "n1", "n3")
	retarget("n1", "n3")
	want("", "n1", "n3")
}

func TestAddedGroupStartsWithAllItsVoters(t *testing.T) {
	c := finalizedCluster(t, 4)
	c.wantRejected(AddGroups{Groups: 1, Seeds: []string{"n2"}}, nil)
	c.wantRejected(AddGroups{Groups: MaxDataGroups + 1, Seeds: []string{"n2"}}, nil)
	c.wantRejected(AddGroups{Groups: 4, Seeds: []string{"n2", "n9"}}, ErrNoBroker)
	c.wantRejected(AddGroups{Groups: 4, Seeds: []string{"n2", "n2"}}, ErrPlacement)
	c.do(AddGroups{Groups: MaxDataGroups, Seeds: []string{"n1", "n2", "n3", "n4"}})
	encoded(t, c.state)
	create := CreateStream{Spec: StreamSpec{Name: name("s"), Durability: Quorum}, Incarnation: incarnation(1), Places: []ShardPlace{inGroup(4)}}
	c.wantRejected(create, ErrPlacement)
	c.do(SetTargets{Targets: []GroupTarget{{ID: 4, Nodes: []string{"n1"}}}})
	wiped := member(2)
	wiped.Instance = "new"
	c.do(RegisterBroker{Broker: wiped, Replaces: "i2"})
	voters := []Member{{"n2", "i2", true}, {"n3", "i3", true}, {"n4", "i4", true}}
	if g, _ := c.state.Group(4); !slices.Equal(g.Members, voters) || !slices.Equal(g.Target, []string{"n2", "n3", "n4"}) {
		t.Fatalf("the bootstrap configuration changed: %+v", g)
	}
	c.do(ReportGroup{ID: 4, Term: 2, Leader: "n3", Members: voters})
	c.do(create)
}

func TestRebalancingStateGolden(t *testing.T) {
	const file = "testdata/catalog-v8-cluster.json"
	c := finalizedCluster(t, 2)
	e := c.create("s", Durable, ownedBy(1), ownedBy(1))
	for _, cmd := range []Command{
		StartRebalance{},
		CancelRebalance{},
		StartRebalance{},
		SetAutoRebalance{},
		PinLeader{Group: 1, Node: "n1"},
		AddGroups{Groups: 3, Seeds: []string{"n2"}},
		BeginMove{c.moveOf(&e, 0, 2, CauseManual)},
		BeginMove{c.moveOf(&e, 1, 2, CauseRebalance)},
	} {
		c.do(cmd)
	}
	got := encoded(t, c.state)
	if *update {
		writeFile(t, file, got)
	}
	if want, err := os.ReadFile(file); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the encoding differs from %s (%v):\n%s", file, err, got)
	}
}
