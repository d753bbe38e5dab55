package placement

import (
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/broker/catalog"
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
