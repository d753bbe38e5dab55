package placement

import (
	"testing"

	"felix.dev/felix/broker/catalog"
)

func owner(t *testing.T, w *testEnv, e *catalog.Entry) catalog.ShardPlace {
	t.Helper()
	now, err := w.state.Get(e.Spec.Name)
	if err != nil {
		t.Fatal(err)
	}
	return now.Places[0]
}

// A migration to a draining broker is cancelled and redirected.
func TestMoveToDrainingBrokerIsRedirected(t *testing.T) {
	w := newTestEnv(t, catalog.Settings{}, "", "", "")
	w.settle()
	e := w.create(catalog.Durable, 1)
	w.drain(0)
	c := Plan(w.view())
	w.applyPlan(c)
	if len(c.Moves) != 1 || c.Moves[0].To != "n2" || owner(t, w, &e).Moving != "n2" {
		t.Fatalf("got %+v", c)
	}
	if again := Plan(w.view()); !again.Empty() {
		t.Fatalf("under way, and planned again: %+v", again)
	}
	w.drain(1)
	c = w.settle()
	if len(c.Cancels) != 1 || len(c.Moves) != 1 || c.Moves[0].To != "n3" {
		t.Errorf("got %+v", c)
	}
	if p := owner(t, w, &e); p.Owner != "n3" || p.Epoch != 3 {
		t.Errorf("got %+v", p)
	}
}

// A durable shard on a lost volume is not moved, because it would be empty on its new owner and reuse offsets.
// A Memory shard is moved.
func TestOwnerWithoutItsVolume(t *testing.T) {
	w := newTestEnv(t, catalog.Settings{}, "", "")
	w.settle()
	var durable, memory catalog.Entry
	for range 2 {
		durable, memory = w.create(catalog.Durable, 1), w.create(catalog.Memory, 1)
	}
	lost := owner(t, w, &durable)
	b, _ := w.state.Broker(lost.Owner)
	wiped := b
	wiped.Instance = "other"
	w.do(catalog.RegisterBroker{Broker: wiped, Replaces: b.Instance})
	w.do(catalog.SetDraining{Node: b.NodeID, Draining: true})
	c := Plan(w.view())
	for _, m := range c.Moves {
		if m.Name == durable.Spec.Name {
			t.Errorf("moved %+v", m)
		}
	}
	w.applyAndFinish(c)
	if p := owner(t, w, &memory); p.Owner == b.NodeID {
		t.Errorf("a memory shard stays: %+v", p)
	}
	w.do(catalog.RemoveBroker{Node: b.NodeID, Force: true})
	if c := Plan(w.view()); len(c.Moves) != 0 {
		t.Errorf("moved %+v", c)
	}
}

func TestDeletingIsNotMoved(t *testing.T) {
	w := newTestEnv(t, catalog.Settings{}, "", "")
	w.settle()
	e := w.create(catalog.Durable, 1)
	w.do(catalog.SealStream{Name: e.Spec.Name, Incarnation: e.Incarnation})
	w.drain(0)
	if c := Plan(w.view()); len(c.Moves) != 0 {
		t.Errorf("moved %+v", c)
	}
}

func TestCordonMovesOnlySoleDurableCopies(t *testing.T) {
	for _, c := range []struct{ replicas, voters, groups int }{{1, 1, 0}, {1, 3, 1}, {3, 1, 3}, {3, 3, 4}} {
		w := newTestEnv(t, catalog.Settings{Groups: 3, Replicas: c.replicas, Voters: c.voters}, "", "", "")
		w.settle()
		w.create(catalog.Durable, 6)
		w.create(catalog.Memory, 3)
		w.do(catalog.CordonBroker{Node: "n1"})
		w.settle()
		w.create(catalog.Durable, 3)
		if got := w.state.Holdings("n1"); got.Shards != 1 || len(got.Groups) != c.groups {
			t.Errorf("cordon with %d replicas and %d voters: got %d shards and groups %v, want the Memory shard and %d groups",
				c.replicas, c.voters, got.Shards, got.Groups, c.groups)
		}
	}
}

func TestSpareBrokersReplaceCordonedBrokerThatIsDown(t *testing.T) {
	for name, c := range map[string]struct {
		brokers, voters int
		down            map[string]bool
		groups          int // that remain on n1
	}{
		"spare brokers":     {5, 3, map[string]bool{"n1": true}, 0},
		"no spare voter":    {5, 5, map[string]bool{"n1": true}, 1},
		"no spare broker":   {3, 3, map[string]bool{"n1": true}, 5},
		"the spare is down": {4, 3, map[string]bool{"n1": true, "n4": true}, 4},
	} {
		w := newTestEnv(t, catalog.Settings{Groups: 4, Replicas: 3, Voters: c.voters}, make([]string, c.brokers)...)
		w.settle()
		before := w.state.Groups()
		w.do(catalog.CordonBroker{Node: "n1"})
		if got := w.settle(); !got.Empty() {
			t.Errorf("%s: plan after the cordon: got %+v, want no changes", name, got)
		}
		w.down = c.down
		w.settle()
		if got := w.state.Holdings("n1").Groups; len(got) != c.groups {
			t.Errorf("%s: groups of n1 once it is down: got %v, want %d groups", name, got, c.groups)
		}
		for i, g := range w.state.Groups() {
			if want := len(before[i].Target); len(g.Target) != want {
				t.Errorf("%s: target of group %d: got %v, want %d brokers", name, g.ID, g.Target, want)
			}
		}
	}
}
