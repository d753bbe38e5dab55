package placement

import (
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/catalog"
)

var epoch = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)

// reporter is the interface common to testing.T and rapid.T.
type reporter interface {
	Helper()
	Fatalf(format string, args ...any)
}

// testEnv is a state that commands are applied to.
type testEnv struct {
	t       reporter
	state   *catalog.State
	down    map[string]bool
	created int
}

func newTestEnv(t reporter, settings catalog.Settings, zones ...string) *testEnv {
	t.Helper()
	w := &testEnv{t: t, state: catalog.New(), down: map[string]bool{}}
	for i, zone := range zones {
		if i == 0 {
			w.do(catalog.FoundCluster{Cluster: "c", Settings: settings, Founder: broker(i, zone)})
			continue
		}
		w.join(i, zone)
	}
	return w
}

func node(i int) string { return fmt.Sprintf("n%d", i+1) }

func broker(i int, zone string) catalog.Broker {
	return catalog.Broker{NodeID: node(i), Instance: fmt.Sprintf("i%d", i+1), Peer: "x:1", Zone: zone}
}

func (w *testEnv) do(cmd catalog.Command) catalog.Result {
	w.t.Helper()
	next, r := w.state.Apply(w.state.Index()+1, cmd, epoch)
	if r.Err != nil {
		w.t.Fatalf("%T: %v", cmd, r.Err)
	}
	w.state = next
	return r
}

func (w *testEnv) join(i int, zone string) { w.do(catalog.RegisterBroker{Broker: broker(i, zone)}) }

func (w *testEnv) drain(i int) { w.do(catalog.SetDraining{Node: node(i), Draining: true}) }

func (w *testEnv) view() View { return View{State: w.state, Down: w.down} }

// applyAndFinish applies a plan and finishes its moves.
func (w *testEnv) applyAndFinish(c Changes) {
	w.t.Helper()
	w.applyPlan(c)
	for _, m := range c.Moves {
		w.do(catalog.FinishMove{MoveShard: m})
	}
}

// applyPlan applies a plan.
func (w *testEnv) applyPlan(c Changes) {
	w.t.Helper()
	if len(c.Targets) > 0 {
		w.do(catalog.SetTargets{Targets: c.Targets})
	}
	for _, m := range c.Cancels {
		w.do(catalog.CancelMove{MoveShard: m})
	}
	for _, m := range c.Moves {
		w.do(catalog.BeginMove{MoveShard: m})
	}
}

// settle applies a plan and checks that a second plan is empty.
func (w *testEnv) settle() Changes {
	w.t.Helper()
	c := Plan(w.view())
	w.applyAndFinish(c)
	if again := Plan(w.view()); !again.Empty() {
		w.t.Fatalf("a plan that is followed is not the end:\nfirst %+v\nthen  %+v\nstate %+v", c, again, w.state.Groups())
	}
	return c
}

func (w *testEnv) create(durability catalog.Durability, shards uint32) catalog.Entry {
	w.t.Helper()
	w.created++
	spec := catalog.StreamSpec{
		Name:   catalog.Name{Tenant: "t", Namespace: "n", Stream: fmt.Sprintf("s%d", w.created)},
		Shards: shards, Durability: durability,
	}
	r := w.do(catalog.CreateStream{Spec: spec, Incarnation: fmt.Sprintf("%032x", w.created), Places: Shards(w.view(), spec, 0)})
	return *r.Entry
}

// counts returns each broker's number of data group replicas, and of preferred leaderships including the
// metadata group's.
func (w *testEnv) counts() (replicas, leaders map[string]int) {
	replicas, leaders = map[string]int{}, map[string]int{}
	for _, b := range w.state.Brokers() {
		if !b.Draining {
			replicas[b.NodeID], leaders[b.NodeID] = 0, 0
		}
	}
	for _, g := range w.state.Groups() {
		leaders[g.Target[0]]++
		if g.ID == catalog.MetadataGroup {
			continue
		}
		for _, n := range g.Target {
			replicas[n]++
		}
	}
	return replicas, leaders
}

// streamLeaders counts each broker's preferred leaderships of data groups.
func (w *testEnv) streamLeaders() map[string]int {
	_, out := w.counts()
	for _, g := range w.state.Groups() {
		if g.ID == catalog.MetadataGroup {
			out[g.Target[0]]--
		}
	}
	return out
}

// spread returns the difference between the highest and lowest counts.
func spread(m map[string]int) int {
	lo, hi := 1<<30, 0
	for _, n := range m {
		lo, hi = min(lo, n), max(hi, n)
	}
	return max(0, hi-lo)
}

// moved counts the new data group replicas in a plan.
func moved(before []catalog.Group, c Changes) (n int, to []string) {
	for _, target := range c.Targets {
		for _, g := range before {
			if g.ID != target.ID || g.ID == catalog.MetadataGroup {
				continue
			}
			for _, x := range target.Nodes {
				if !slices.Contains(g.Target, x) {
					n++
					to = append(to, x)
				}
			}
		}
	}
	return n, to
}
