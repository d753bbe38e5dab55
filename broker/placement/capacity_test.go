package placement

import (
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/broker/catalog"
)

func (w *loadedEnv) blocked() (out []Move) {
	return slices.DeleteFunc(Explain(w.view()).Moves, func(m Move) bool { return m.State != MoveBlocked })
}

func TestDrainThatDoesNotFitIsBlocked(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{Replicas: 1}, "", "")
	w.do(catalog.SetAutoRebalance{})
	w.disk["n2"] = 10 * gib
	// Each shard fits alone, and the second does not fit while the first is being copied.
	first, second := w.addShard(catalog.Durable, 0, Usage{Bytes: 6 * gib}), w.addShard(catalog.Durable, 0, Usage{Bytes: 4 * gib})
	w.drain(0)
	w.converge()
	blocked := w.blocked()
	if w.place(first).Owner != "n2" || w.changes[subject{unit: shardUnit(second, 0)}] > 0 || len(blocked) != 1 ||
		blocked[0].Cause != "broker n2 has 3.5 GiB of disk space available and needs 4.0 GiB" {
		t.Fatalf("blocked: %+v", blocked)
	}
	if err := CheckCapacity(w.view(), shardUnit(second, 0), "n2"); err == nil {
		t.Error("a manual move is allowed")
	}
	w.disk["n2"] = 20 * gib
	w.converge()
	checkInvariants(w.testEnv)
}

func TestUnlistedShardsAreAssumedLarge(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{}, "", "")
	unit := shardUnit(w.addShard(catalog.Durable, 0, Usage{}), 0)
	w.disk["n2"] = gib
	w.adjust = func(v *View) {
		delete(v.Load.Units, unit)
		v.Load.Brokers["n1"] = BrokerLoad{Measured: true, UnlistedShards: 100, Unlisted: Usage{Bytes: 3 * gib}, LargestUnlisted: Usage{Bytes: 2 * gib}}
	}
	if w.drain(0); len(w.blocked()) != 1 {
		t.Errorf("got %+v", Plan(w.view()))
	}
}

func TestShardStateMustFitInMemory(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{}, "", "")
	w.addShard(catalog.Durable, 0, Usage{Bytes: mib, StateBytes: 100 * mib})
	w.adjust = func(v *View) { v.Load.Brokers["n2"] = BrokerLoad{Measured: true, StateLimit: gib, StateFree: 99 * mib} }
	w.drain(0)
	if blocked := w.blocked(); len(blocked) != 1 || !strings.Contains(blocked[0].Cause, "memory") {
		t.Errorf("blocked: %+v", blocked)
	}
}

// A replica stays on a draining broker instead of moving to a zone that already has one.
func TestFullZoneBlocksADrain(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{Groups: 1}, "a", "b", "c")
	w.setGroups(func(uint32) Usage { return Usage{Bytes: 2 * gib} })
	w.join(3, "a")
	w.join(4, "b")
	w.disk["n4"] = gib
	w.drain(0)
	w.converge()
	g, _ := w.state.Group(1)
	if blocked := w.blocked(); !g.Has("n1") || g.Leader == "n1" || len(blocked) != 1 || blocked[0].From != "n1" || !strings.Contains(blocked[0].Cause, "n4") {
		t.Errorf("group %+v, blocked %+v", g, blocked)
	}
}

// startSlowDrain begins to move a shard and a replica from n1 to n4.
func startSlowDrain(t *testing.T) (*loadedEnv, *catalog.Entry) {
	w := newLoadedEnv(t, 1, catalog.Settings{Groups: 1}, "", "", "")
	w.setGroups(func(uint32) Usage { return Usage{Bytes: 20 * gib} })
	e := w.addShard(catalog.Durable, 0, Usage{Bytes: 20 * gib})
	w.do(catalog.SetAutoRebalance{})
	w.join(3, "")
	w.disk = map[string]int64{"n2": 30 * gib, "n3": 30 * gib, "n4": 100 * gib}
	w.drain(0)
	w.step()
	moves := slices.DeleteFunc(Explain(w.view()).Moves, func(m Move) bool { return m.Bytes == 0 })
	if len(moves) != 2 || slices.ContainsFunc(moves, func(m Move) bool {
		return m.State != MoveRunning || m.Reason != ReasonDrain || m.From != "n1" || m.To != "n4" || m.Copied != gib
	}) {
		t.Fatalf("moves: %+v", moves)
	}
	return w, e
}

func TestUndrainCancelsTheDrainsMoves(t *testing.T) {
	w, e := startSlowDrain(t)
	w.do(catalog.SetDraining{Node: "n1"})
	w.converge()
	if g, _ := w.state.Group(1); w.place(e).Owner != "n1" || !g.Has("n1") || g.Has("n4") {
		t.Errorf("shard %+v, group %+v", w.place(e), g)
	}
}

func TestDrainMovesMemoryShardsLast(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{Groups: 1}, "", "", "")
	durable, memory := w.addShard(catalog.Durable, 0, Usage{Bytes: 20 * gib}), w.addShard(catalog.Memory, 0, Usage{})
	w.drain(0)
	for w.step() && w.place(durable).Owner == "n1" {
		if got := w.place(memory); got.Owner != "n1" || got.Moving != "" {
			t.Fatalf("Memory shard during a copy: got %+v, want it to stay on n1", got)
		}
	}
	if w.converge(); w.place(memory).Owner == "n1" {
		t.Error("Memory shard after the drain: got owner n1, want another broker")
	}
}

func TestMovesAreCancelledWhenTheDestinationFills(t *testing.T) {
	w, e := startSlowDrain(t)
	w.other["n4"] = 97 * gib
	w.converge()
	if g, _ := w.state.Group(1); w.place(e).Owner != "n1" || g.Has("n4") || len(w.blocked()) != 2 {
		t.Errorf("shard %+v, group %+v, blocked %+v", w.place(e), g, w.blocked())
	}
}

func TestMoveIsCancelledWhenTheDestinationRefusesIt(t *testing.T) {
	w, e := startSlowDrain(t)
	w.other["n4"] = 57 * gib // enough for both copies, but not for the reserve
	if c := Plan(w.view()); !c.Empty() {
		t.Fatalf("a move that still fits is changed: %+v", c)
	}
	w.adjust = func(v *View) {
		b := v.Load.Brokers["n4"]
		b.Refused = []Unit{shardUnit(e, 0)}
		v.Load.Brokers["n4"] = b
	}
	if c := Plan(w.view()); len(c.Cancels) != 1 || len(c.Moves) != 0 {
		t.Errorf("got %+v", c)
	}
}

// A move that would be cancelled at once must not start, or it would start again and again.
func TestEmptyUnitsDoNotFlapOnANearlyFullDisk(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{Replicas: 1}, "")
	w.addShard(catalog.Durable, 0, Usage{})
	w.join(1, "")
	w.disk["n2"], w.other["n2"] = 100*gib, 99*gib
	for _, drain := range []bool{false, true} {
		w.do(catalog.SetDraining{Node: "n1", Draining: drain})
		w.applyPlan(Plan(w.view()))
		if again := Plan(w.view()); !again.Empty() {
			t.Errorf("draining %v: %+v", drain, again)
		}
	}
	if replicas, _ := w.counts(); replicas["n2"] != 8 {
		t.Errorf("replicas %v", replicas)
	}
}

func TestCancelledRebalanceReturnsReplicas(t *testing.T) {
	w, _ := newBusyCluster(t, 1, 0)
	w.speed = mib
	w.scaleOut()
	w.step()
	w.do(catalog.CancelRebalance{})
	w.converge()
	if replicas, _ := w.counts(); replicas["n4"]+replicas["n5"] > 0 {
		t.Errorf("replicas %v", replicas)
	}
}

func TestCancelledRebalanceLeavesAManualMove(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{Groups: 1}, "", "", "", "")
	w.setGroups(func(uint32) Usage { return Usage{Bytes: 20 * gib} })
	w.do(catalog.SetTargets{Targets: []catalog.GroupTarget{{ID: 1, Nodes: []string{"n2", "n3", "n4"}}}})
	w.step()
	w.do(catalog.CancelRebalance{})
	w.converge()
	if g, _ := w.state.Group(1); !g.Has("n4") {
		t.Errorf("group %+v", g)
	}
}

func TestMovesOfLostShardsDoNotBlockOthers(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{}, "", "", "")
	for range 4 {
		w.addShard(catalog.Durable, 0, hot)
	}
	w.addShard(catalog.Durable, 1, hot)
	w.drain(0)
	w.applyPlan(Plan(w.view()))
	wiped := broker(0, "")
	wiped.Instance = "other"
	w.do(catalog.RegisterBroker{Broker: wiped, Replaces: "i1"})
	w.do(catalog.SetDraining{Node: "n1"})
	w.forget()
	w.do(catalog.SetAutoRebalance{})
	if len(w.blocked()) != 4 {
		t.Errorf("blocked: %+v", w.blocked())
	}
	e := w.addShard(catalog.Durable, 0, hot)
	w.drain(0)
	if c := Plan(w.view()); len(c.Moves) != 1 || c.Moves[0].Name != e.Spec.Name {
		t.Errorf("got %+v", c)
	}
}

func TestNewShardsGoToTheLeastLoaded(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{Groups: 3, Replicas: 1}, "", "", "")
	w.addShard(catalog.Durable, 0, hot)
	w.addShard(catalog.Durable, 1, Usage{})
	w.addShard(catalog.Durable, 2, Usage{})
	w.disk["n2"], w.other["n2"] = 100*gib, 99*gib
	spec := catalog.StreamSpec{Name: catalog.Name{Tenant: "t", Namespace: "n", Stream: "x"}, Shards: 1, Durability: catalog.Durable}
	if got := Shards(w.view(), spec, 0); got[0].Owner != "n3" {
		t.Errorf("owner: %+v", got)
	}
	var want uint32
	for _, g := range w.state.Groups()[1:] {
		switch g.Leader {
		case "n1":
			w.usage[Unit{Group: g.ID}] = hot
		case "n3":
			want = g.ID
		}
	}
	w.do(catalog.AddGroups{Groups: 4, Seeds: []string{"n3"}}) // pending, so it accepts no shards
	spec.Durability = catalog.Quorum
	for _, spec.Name.Stream = range []string{"a", "b", "c", "d", "e"} {
		if got := Shards(w.view(), spec, 0); got[0].Group != want {
			t.Errorf("group %d, want %d", got[0].Group, want)
		}
	}
}

func TestAddedGroupsReceiveNewShards(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{Groups: 2}, "", "", "")
	w.create(catalog.Quorum, 8)
	w.do(catalog.AddGroups{Groups: 4, Seeds: []string{"n2"}})
	w.converge()
	checkInvariants(w.testEnv)
	for range 8 {
		if g := w.create(catalog.Quorum, 1).Places[0].Group; g <= 2 {
			t.Errorf("a new shard went to group %d", g)
		}
	}
}

func TestCopiesThatCannotCatchUpDoNotBlockOthers(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{Groups: 1, Replicas: 1}, "", "")
	for range 5 {
		w.addShard(catalog.Durable, 0, hot)
	}
	w.drain(0)
	first := Plan(w.view())
	w.applyPlan(first)
	w.adjust = func(v *View) {
		b := v.Load.Brokers["n2"]
		for _, m := range first.Moves {
			b.Outrun = append(b.Outrun, Unit{Incarnation: m.Incarnation})
		}
		v.Load.Brokers["n2"] = b
	}
	if c := Plan(w.view()); len(first.Moves) != 4 || len(c.Moves) != 1 || len(w.blocked()) != 4 {
		t.Errorf("plan %+v, blocked %+v", c, w.blocked())
	}
}
