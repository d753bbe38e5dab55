package placement

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/testkit"
)

var hot = Usage{Bytes: 2 * gib, In: mib, Out: mib}

// newBusyCluster returns three brokers with eight equally busy groups and the given number of Durable shards.
func newBusyCluster(t reporter, seed uint64, shards int) (w *loadedEnv, entries []*catalog.Entry) {
	w = newLoadedEnv(t, seed, catalog.Settings{}, "", "", "")
	w.setGroups(func(uint32) Usage { return hot })
	for i := range shards {
		entries = append(entries, w.addShard(catalog.Durable, i%3, hot))
	}
	w.converge()
	w.forget()
	return w, entries
}

func (w *loadedEnv) scaleOut() {
	w.join(3, "")
	w.join(4, "")
}

func TestNewBrokersTakeTraffic(t *testing.T) {
	for _, shards := range []int{0, 2, 6, 8, 12, 100} {
		w, _ := newBusyCluster(t, 1, shards)
		w.scaleOut()
		took := w.converge()
		checkInvariants(w.testEnv)
		if totals := w.totals(Usage.Traffic); ratio(totals) > 1.3 || shards < 100 && took > 2*time.Minute {
			t.Errorf("%d shards: traffic %v after %v", shards, totals, took)
		}
		if shards >= 6 && w.state.ShardsOwnedBy("n4")+w.state.ShardsOwnedBy("n5") == 0 {
			t.Errorf("%d shards: the new brokers have none", shards)
		}
		if replicas, _ := w.counts(); spread(replicas) > 1 {
			t.Errorf("%d shards: replicas %v", shards, replicas)
		}
		for s, n := range w.changes {
			if s.unit.Group == 0 && n > 1 {
				t.Errorf("%d shards: %+v moved %d times", shards, s, n)
			}
		}
	}
}

func TestNewBrokersTakeIdleBytes(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{}, "", "", "")
	w.setGroups(func(id uint32) Usage { return Usage{Bytes: int64(id%2) * gib} })
	for i := range 12 {
		w.addShard(catalog.Durable, i%3, Usage{Bytes: gib})
	}
	w.scaleOut()
	w.converge()
	replicas, _ := w.counts()
	if totals := w.totals(storedBytes); ratio(totals) > 1.3 || spread(replicas) > 1 || spread(w.streamLeaders()) > 1 {
		t.Errorf("bytes %v, replicas %v, leaders %v", totals, replicas, w.streamLeaders())
	}
}

// Noise can push a broker over a threshold once. The margins alone, without any history, keep it from undoing the move.
func TestNoiseDoesNotMoveAnythingTwice(t *testing.T) {
	testkit.Long(t)
	for seed := range uint64(12) {
		w, _ := newBusyCluster(t, seed, int(seed))
		w.scaleOut()
		w.converge()
		w.forget()
		w.noise = 0.05
		for range 100 {
			w.history = NewHistory(w.state, time.Minute) // as if the metadata leader had restarted
			w.step()
		}
		for _, n := range w.changes {
			if n > 1 || len(w.changes) > 2 {
				t.Fatalf("seed %d: moved %v", seed, w.changes)
			}
		}
	}
}

// Load that alternates between two patterns never returns a unit to a broker that it has just left.
func TestAlternatingLoadDoesNotMoveUnitsBack(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{}, "", "")
	steady := w.addShard(catalog.Durable, 0, hot)
	sides := []*catalog.Entry{w.addShard(catalog.Durable, 0, Usage{}), w.addShard(catalog.Durable, 1, Usage{})}
	for _, e := range sides {
		w.do(catalog.PinShard{Name: e.Spec.Name, Incarnation: e.Incarnation, Owner: w.place(e).Owner})
	}
	for round := range 12 {
		w.usage[shardUnit(sides[round%2], 0)], w.usage[shardUnit(sides[1-round%2], 0)] = Usage{Out: 4 * mib}, Usage{}
		for range 2 * time.Minute / tick {
			w.step()
		}
	}
	if n := w.changes[subject{unit: shardUnit(steady, 0)}]; n != 1 {
		t.Errorf("the shard moved %d times", n)
	}
	w.limit(LimitCoolDown)
	w.do(catalog.StartRebalance{})
	if c := Plan(w.view()); len(c.Moves) != 1 {
		t.Errorf("a requested rebalance is bound by the history: %+v", c)
	}
}

// A broker with a hot shard gives up its leaderships. Counts do not take them back, even once the traffic has stopped.
func TestCountsDoNotUndoTraffic(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{}, "", "", "")
	w.setGroups(func(uint32) Usage { return Usage{Out: mib} })
	e := w.addShard(catalog.Durable, 0, Usage{Out: 6 * mib})
	w.converge()
	if leaders := w.streamLeaders(); leaders[w.place(e).Owner] != 0 {
		t.Fatalf("leaders %v", leaders)
	}
	clear(w.changes)
	clear(w.usage)
	if w.converge(); len(w.changes) > 0 {
		t.Errorf("moved %v", w.changes)
	}
}

func TestNothingMovesByLoadUnlessEveryBrokerIsSteady(t *testing.T) {
	for name, adjust := range map[string]func(*View){
		"down":          func(v *View) { v.Down = map[string]bool{"n2": true} },
		"restarting":    func(v *View) { v.Load.Brokers["n2"] = BrokerLoad{Measured: true} },
		"not measured":  func(v *View) { v.Load.Brokers["n2"] = BrokerLoad{} },
		"older release": func(v *View) { delete(v.Load.Brokers, "n2") },
	} {
		w := newLoadedEnv(t, 1, catalog.Settings{}, "", "", "")
		w.addShard(catalog.Durable, 0, hot)
		w.addShard(catalog.Durable, 0, hot)
		w.adjust = adjust
		if c := Plan(w.view()); !c.Empty() || c.Settled || w.limit(LimitPaused).Broker != "n2" {
			t.Errorf("%s: %+v", name, c)
		}
		w.adjust = func(v *View) { v.Postpone = true }
		if c := Plan(w.view()); !c.Empty() || !c.Unbalanced {
			t.Errorf("postponed: %+v", c)
		}
		if w.adjust = nil; len(Plan(w.view()).Moves) != 1 {
			t.Errorf("%s: nothing moves afterwards", name)
		}
	}
}

func TestOnlyRequestedRebalancesRunWhileAutomaticIsOff(t *testing.T) {
	w, _ := newBusyCluster(t, 1, 6)
	w.do(catalog.SetAutoRebalance{})
	w.scaleOut()
	w.converge()
	w.limit(LimitDisabled)
	if replicas, _ := w.counts(); replicas["n4"]+w.state.ShardsOwnedBy("n4") > 0 {
		t.Fatalf("moved %v", w.changes)
	}
	preview := w.view()
	preview.Requested = true
	if plan := Explain(preview); plan.Settled() || plan.Ratio < 1.5 || plan.PlannedRatio > 1.3 {
		t.Errorf("dry run: %+v", plan)
	}
	w.do(catalog.StartRebalance{})
	w.converge()
	if totals := w.totals(Usage.Traffic); ratio(totals) > 1.3 || !Plan(w.view()).Settled {
		t.Errorf("traffic %v", totals)
	}
}

func TestLimitsExplainTheImbalance(t *testing.T) {
	twoShards := func(w *loadedEnv, durability catalog.Durability) []*catalog.Entry {
		return []*catalog.Entry{w.addShard(durability, 0, hot), w.addShard(durability, 0, hot)}
	}
	for kind, prepare := range map[LimitKind]func(*loadedEnv){
		LimitHotShard:     func(w *loadedEnv) { w.addShard(catalog.Durable, 0, hot) },
		LimitMemoryShards: func(w *loadedEnv) { twoShards(w, catalog.Memory) },
		LimitPins: func(w *loadedEnv) {
			for _, e := range twoShards(w, catalog.Durable) {
				w.do(catalog.PinShard{Name: e.Spec.Name, Incarnation: e.Incarnation, Owner: "n1"})
			}
		},
		LimitSpace: func(w *loadedEnv) {
			twoShards(w, catalog.Durable)
			w.disk["n2"] = 2 * gib
		},
		LimitUnfinalized: func(w *loadedEnv) {
			twoShards(w, catalog.Durable)
			w.adjust = func(v *View) { v.Unfinalized = true }
		},
		LimitShardSizes: func(w *loadedEnv) {
			twoShards(w, catalog.Durable)
			w.addShard(catalog.Durable, 1, hot)
		},
	} {
		w := newLoadedEnv(t, 1, catalog.Settings{}, "", "")
		prepare(w)
		w.converge()
		if l := w.limit(kind); l.Broker != "n1" || len(w.changes) > 0 {
			t.Errorf("%s: %+v after moving %v", kind, l, w.changes)
		}
	}
	newLoadedEnv(t, 1, catalog.Settings{Groups: 2}, "", "", "").limit(LimitGroups)
}

func TestOnlyBrokerOfAZoneIsExplained(t *testing.T) {
	w := newLoadedEnv(t, 1, catalog.Settings{}, "a", "b", "c", "a", "b")
	if l := w.limit(LimitZones); l.Broker != "n3" || !strings.Contains(l.Message, `8 of the 8 groups`) || !strings.Contains(l.Message, `zone "c" has only 1`) {
		t.Errorf("got %+v", l)
	}
	w.join(5, "c")
	w.converge()
	if limits := Explain(w.view()).Limits; len(limits) > 0 {
		t.Errorf("with equal zones: %+v", limits)
	}
}

func TestPinnedLeadersStayUntilADrain(t *testing.T) {
	w, _ := newBusyCluster(t, 1, 0)
	for id := range uint32(8) {
		w.do(catalog.PinLeader{Group: id + 1, Node: "n1"})
	}
	w.scaleOut()
	w.do(catalog.SetSettings{Settings: catalog.Settings{Replicas: 1}})
	w.converge()
	if w.limit(LimitPins); w.streamLeaders()["n1"] != 8 {
		t.Errorf("leaders %v", w.streamLeaders())
	}
	w.drain(0)
	w.converge()
	checkInvariants(w.testEnv)
}

// newLargeCluster returns 256 groups and 200 Durable shards on three brokers, which 47 others have just joined.
func newLargeCluster(t reporter) *loadedEnv {
	w := newLoadedEnv(t, 1, catalog.Settings{Groups: 256}, "a", "b", "c")
	w.speed = 100 * gib
	random := func(uint32) Usage {
		return Usage{Bytes: w.rand.Int64N(4 * gib), In: w.rand.Int64N(mib), Out: w.rand.Int64N(4 * mib)}
	}
	w.setGroups(random)
	for i := range 200 {
		w.addShard(catalog.Durable, i%3, random(0))
	}
	for i := 3; i < 50; i++ {
		w.join(i, []string{"a", "b", "c"}[i%3])
	}
	w.maxCopies = 64 // fewer plans keep the test short
	return w
}

func BenchmarkPlanOfLargeCluster(b *testing.B) {
	w := newLargeCluster(b)
	for _, phase := range []string{"scale-out", "balanced"} {
		v := w.view()
		b.Run(phase, func(b *testing.B) {
			for b.Loop() {
				Plan(v)
			}
		})
		w.converge()
	}
}

func TestLargeClusterConverges(t *testing.T) {
	testkit.Long(t)
	w := newLargeCluster(t)
	took := w.converge()
	checkInvariants(w.testEnv)
	replicas, _ := w.counts()
	traffic, bytes := ratio(w.totals(Usage.Traffic)), ratio(w.totals(storedBytes))
	t.Logf("after %v: traffic ratio %.2f, storage ratio %.2f", took, traffic, bytes)
	if traffic > 1.3 || bytes > 1.5 || spread(replicas) > 2 {
		t.Errorf("traffic ratio %.2f, storage ratio %.2f, replicas %v", traffic, bytes, replicas)
	}
}

// In any cluster, placement converges without overfilling a disk or weakening a zone spread. It then stays still, and
// the traffic is balanced or the imbalance is explained.
func TestLoadProperties(t *testing.T) {
	testkit.Long(t)
	rapid.Check(t, func(t *rapid.T) {
		zones := []string{"a", "b", "c"}[:rapid.IntRange(1, 3).Draw(t, "zones")]
		zone := func() string { return rapid.SampledFrom(zones).Draw(t, "zone") }
		settings := catalog.Settings{Groups: rapid.Uint32Range(1, 10).Draw(t, "groups"), Replicas: rapid.SampledFrom([]int{1, 3}).Draw(t, "replicas")}
		w := newLoadedEnv(t, rapid.Uint64().Draw(t, "seed"), settings, zone(), zone(), zone())
		random := func(uint32) Usage {
			return Usage{Bytes: w.rand.Int64N(3 * gib), In: w.rand.Int64N(3) * w.rand.Int64N(mib), Out: w.rand.Int64N(2) * w.rand.Int64N(4*mib)}
		}
		w.setGroups(random)
		for range rapid.IntRange(0, 15).Draw(t, "shards") {
			w.addShard(catalog.Durable, w.rand.IntN(3), random(0))
		}
		space := rapid.SampledFrom([]int64{gib, 6 * gib, 100 * gib})
		for i, bytes := range w.totals(storedBytes) {
			w.disk[node(i)] = bytes + space.Draw(t, "free")
		}
		for next, steps := 3, rapid.IntRange(1, 6).Draw(t, "steps"); steps > 0; steps-- {
			switch rapid.IntRange(0, 3).Draw(t, "step") {
			case 0, 1:
				w.join(next, zone())
				w.disk[node(next)] = space.Draw(t, "disk")
				next++
			case 2:
				n := node(rapid.IntRange(1, next-1).Draw(t, "node"))
				w.do(catalog.SetDraining{Node: n, Draining: !draining(w.state, n)})
			}
			w.noise = 0.3
			for range rapid.IntRange(0, 8).Draw(t, "ticks") {
				w.step()
			}
		}
		w.noise = 0
		w.converge()
		w.forget()
		w.converge() // the moves that the history prevented
		w.forget()
		w.converge()
		w.forget()
		if w.converge(); len(w.changes) > 0 {
			t.Fatalf("without a history, placement keeps moving %v", w.changes)
		}
		if plan := Explain(w.view()); !plan.Settled() || plan.PlannedRatio > 1.3 && len(plan.Limits) == 0 {
			t.Fatalf("unsettled or unexplained: %+v", plan)
		}
	})
}
