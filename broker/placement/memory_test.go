package placement

import (
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/testkit"
)

// limitMemory makes a broker report the given memory for shard state.
func (w *loadedEnv) limitMemory(node string, limit, free int64) {
	w.adjust = func(v *View) {
		b := v.Load.Brokers[node]
		b.StateLimit, b.StateFree = limit, free
		v.Load.Brokers[node] = b
	}
}

func (w *loadedEnv) expectMemoryLimit(node string) {
	w.t.Helper()
	if limits := Explain(w.view()).Limits; !slices.ContainsFunc(limits, func(l Limit) bool {
		return l.Kind == LimitSpace && l.Broker == node && strings.Contains(l.Message, "memory limit")
	}) {
		w.t.Fatalf("limits: %+v", limits)
	}
}

func TestEmptyGroupsAvoidBrokerWithFullMemory(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{}, "", "", "")
	w.join(3, "")
	w.limitMemory("n4", gib, mib)
	w.converge()
	if replicas, _ := w.counts(); replicas["n4"] != 0 {
		t.Errorf("replicas %v", replicas)
	}
	w.expectMemoryLimit("n4")

	w.join(4, "")
	w.do(catalog.SetAutoRebalance{})
	w.drain(0)
	w.converge()
	if replicas, _ := w.counts(); replicas["n4"] != 0 || replicas["n5"] != 8 {
		t.Errorf("replicas after a drain: %v", replicas)
	}
}

func TestShardsAreNotRebalancedToBrokerWithFullMemory(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{Groups: 1, Replicas: 1}, "", "")
	for range 4 {
		w.addShard(catalog.Durable, 0, Usage{Bytes: gib})
	}
	w.limitMemory("n2", gib, 0)
	if w.converge(); w.state.ShardsOwnedBy("n2") != 0 {
		t.Error("shards moved to the full broker")
	}
	w.expectMemoryLimit("n2")
	w.limitMemory("n2", gib, gib)
	if w.converge(); w.state.ShardsOwnedBy("n2") != 2 {
		t.Errorf("n2 has %d shards", w.state.ShardsOwnedBy("n2"))
	}
}

func TestReplicaMoveIsCancelledWhenItsStateOutgrowsTheDestination(t *testing.T) {
	w, _ := startSlowDrain(t)
	w.usage[Unit{Group: 1}] = Usage{Bytes: 20 * gib, StateBytes: 200 * mib}
	w.limitMemory("n4", 300*mib, 100*mib) // the copy has already reserved its memory
	if c := Plan(w.view()); !c.Empty() {
		t.Fatalf("a move that fits is changed: %+v", c)
	}
	w.limitMemory("n4", 100*mib, 100*mib)
	w.converge()
	if g, _ := w.state.Group(1); g.Has("n4") || len(w.blocked()) != 1 {
		t.Errorf("group %+v, blocked %+v", g, w.blocked())
	}
	w.expectMemoryLimit("n4")
}

func TestRunningMoveIsBlockedWhileItsOwnerHasNotLoadedTheShard(t *testing.T) {
	w, e := startSlowDrain(t)
	w.adjust = func(v *View) {
		b := v.Load.Brokers["n1"]
		b.Unloaded = []Unit{shardUnit(e, 0)}
		v.Load.Brokers["n1"] = b
	}
	if blocked := w.blocked(); len(blocked) != 1 || !strings.Contains(blocked[0].Cause, "memory of broker n1") {
		t.Errorf("blocked: %+v", blocked)
	}
}

// measureMemory makes every broker report the state that it stores, out of the same limit.
func (w *loadedEnv) measureMemory(limit int64) {
	w.adjust = func(v *View) {
		for node, b := range v.Load.Brokers {
			b.StateLimit, b.StateBytes, b.States = limit, 0, map[Unit]int64{}
			for unit := range b.Copies {
				if _, incomplete := w.copied[copyKey{unit, node}]; !incomplete {
					b.States[unit] = w.usage[unit].StateBytes
					b.StateBytes += b.States[unit]
				}
			}
			b.StateFree = max(limit-b.StateBytes, 0)
			v.Load.Brokers[node] = b
		}
	}
}

// expectRelief checks that the cluster converges without a full broker, and that nothing moves again once the history
// has been forgotten.
func (w *loadedEnv) expectRelief() {
	w.t.Helper()
	if !slices.ContainsFunc(Explain(w.view()).Moves, func(m Move) bool { return m.Reason == ReasonMemory }) {
		w.t.Fatalf("no move for memory: %+v", Explain(w.view()))
	}
	w.converge()
	for node, b := range w.view().Load.Brokers {
		if !b.HasMemory(0) {
			w.t.Fatalf("%s is full: %+v", node, Explain(w.view()))
		}
	}
	w.forget()
	if w.converge(); len(w.changes) > 0 {
		w.t.Fatalf("later moves: %v", w.changes)
	}
}

func TestShardLeavesBrokerWithFullMemory(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{Groups: 1, Replicas: 1}, "", "")
	for range 4 {
		w.addShard(catalog.Durable, 0, Usage{Bytes: 3 * gib, StateBytes: 25 * mib})
		w.addShard(catalog.Durable, 1, Usage{Bytes: 3 * gib})
	}
	w.measureMemory(100 * mib)
	w.step()
	if moves := Explain(w.view()).Moves; len(moves) != 1 || moves[0].State != MoveRunning {
		t.Fatalf("one move is enough, but the moves are %+v", moves)
	}
	w.converge()
	w.forget()
	w.addShard(catalog.Durable, 0, Usage{Bytes: mib, StateBytes: w.view().Load.Brokers["n1"].StateFree})
	w.expectRelief()
}

func TestReplicaCountsSpareABrokerThatWasJustRelieved(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{}, "", "", "")
	w.setGroups(func(uint32) Usage { return Usage{Bytes: mib, StateBytes: mib} })
	w.join(3, "")
	w.limitMemory("n4", 100*mib, 15*mib)
	w.converge()
	if replicas, _ := w.counts(); replicas["n4"] != 0 {
		t.Errorf("replicas %v", replicas)
	}
}

func TestReplicaOnAFullBrokerMovesBeforeTheGroupsOthers(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{}, "", "", "")
	w.setGroups(func(uint32) Usage { return Usage{Bytes: mib, StateBytes: mib} })
	w.join(3, "")
	w.limitMemory("n3", 100*mib, 0)
	moves := slices.DeleteFunc(Explain(w.view()).Moves, func(m Move) bool { return m.Kind != MoveOfReplica })
	if len(moves) == 0 || slices.ContainsFunc(moves, func(m Move) bool { return m.From != "n3" }) {
		t.Errorf("moves: %+v", moves)
	}
}

func TestLeadersAvoidABrokerThatHasNotLoadedTheGroup(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{}, "", "", "")
	var unloaded []Unit
	for _, g := range w.state.Groups()[1:] {
		w.do(catalog.PinLeader{Group: g.ID, Node: "n1"})
		w.do(catalog.PinLeader{Group: g.ID})
		unloaded = append(unloaded, Unit{Group: g.ID})
	}
	w.adjust = func(v *View) {
		b := v.Load.Brokers["n3"]
		b.Unloaded = unloaded
		v.Load.Brokers["n3"] = b
	}
	w.converge()
	for _, g := range w.state.Groups()[1:] {
		if g.Target[0] == "n3" {
			t.Errorf("group %+v", g)
		}
	}
}

func TestBlockedDrainOfAPinnedLeaderChangesNothing(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{Groups: 1}, "", "", "")
	w.setGroups(func(uint32) Usage { return Usage{Bytes: mib, StateBytes: 10 * mib} })
	w.do(catalog.SetAutoRebalance{})
	w.join(3, "")
	w.limitMemory("n4", 100*mib, 0)
	w.do(catalog.PinLeader{Group: 1, Node: "n2"})
	w.drain(1)
	w.step()
	if c := Plan(w.view()); !c.Empty() || len(w.blocked()) != 1 {
		t.Errorf("changes %+v, blocked %+v", c, w.blocked())
	}
}

func TestSmallShardsLeaveBrokerWithFullMemory(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{Groups: 1, Replicas: 1}, "", "")
	for range 250 {
		w.addShard(catalog.Durable, 0, Usage{StateBytes: 4 * mib / 10})
	}
	w.measureMemory(100 * mib)
	w.expectRelief()
}

func TestSubscribersAloneMoveNoShardForMemory(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{Groups: 1, Replicas: 1}, "", "")
	w.addShard(catalog.Durable, 0, Usage{Bytes: mib, StateBytes: 10 * mib})
	w.measureMemory(100 * mib)
	measure := w.adjust
	w.adjust = func(v *View) {
		measure(v)
		b := v.Load.Brokers["n1"]
		b.StateFree = 0
		v.Load.Brokers["n1"] = b
	}
	if w.converge(); len(w.changes) > 0 || !strings.Contains(w.limit(LimitMemoryFull).Message, "subscriptions") {
		t.Errorf("moves %v, limit %+v", w.changes, w.limit(LimitMemoryFull))
	}
}

func TestReplicaLeavesBrokerWithFullMemory(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{}, "", "", "", "", "")
	w.setGroups(func(uint32) Usage { return Usage{Bytes: mib, StateBytes: 10 * mib} })
	shard := w.addShard(catalog.Durable, 0, Usage{StateBytes: 60 * mib})
	w.measureMemory(100 * mib)
	w.expectRelief()
	if w.place(shard).Owner != "n1" {
		t.Error("the shard moved to a broker that lacks the memory")
	}
}

func TestPlanNamesFullBrokerThatNoMoveRelieves(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{Groups: 1, Replicas: 1}, "", "")
	w.addShard(catalog.Durable, 0, Usage{Bytes: mib, StateBytes: 97 * mib})
	w.measureMemory(100 * mib)
	expect := func(texts ...string) {
		t.Helper()
		if w.converge(); len(w.changes) > 0 {
			t.Fatalf("moves: %v", w.changes)
		}
		for _, text := range append(texts, "broker n1", "raise that broker's memory limit") {
			if l := w.limit(LimitMemoryFull); l.Broker != "n1" || !strings.Contains(l.Message, text) {
				t.Errorf("%+v lacks %q", l, text)
			}
		}
	}
	expect("shard 0 of t/n/s1", "does not fit")

	w.do(catalog.SetAutoRebalance{})
	w.addShard(catalog.Durable, 0, Usage{Bytes: mib, StateBytes: 3 * mib})
	expect()
}

// The history is forgotten between the rounds, so only the thresholds keep the stages from undoing each other.
func TestMemoryReliefConvergesWithTheOtherStages(t *testing.T) {
	testkit.Long(t)
	for seed := range uint64(100) {
		w := newLoadedEnv(t, seed, catalog.Settings{}, "", "", "", "", "")
		random := func(state int64) Usage {
			return Usage{Bytes: w.rand.Int64N(2 * gib), StateBytes: w.rand.Int64N(state), In: w.rand.Int64N(mib) * int64(seed%2)}
		}
		w.setGroups(func(uint32) Usage { return random(15 * mib) })
		for range 12 {
			w.addShard(catalog.Durable, w.rand.IntN(3), random(30*mib))
		}
		w.measureMemory(100 * mib)
		before := w.view().Load.Brokers
		for round := 0; round == 0 || len(w.changes) > 0; round++ {
			if round > 5 {
				t.Fatalf("seed %d: units keep moving: %v", seed, w.changes)
			}
			w.forget()
			w.converge()
		}
		for node, b := range w.view().Load.Brokers {
			if was := before[node]; was.HasMemory(0) && !b.HasMemory(0) {
				t.Errorf("seed %d: moves filled the memory of %s", seed, node)
			}
		}
	}
}
