package placement

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"felix.dev/felix/broker/catalog"
)

const (
	mib = 1 << 20
	gib = 1 << 30

	tick = 5 * time.Second
)

// loadedEnv models a cluster whose shards and groups have sizes and traffic, and whose copies take time. It fails the
// test if a disk overfills, too many copies run, or a change weakens a group's zone spread.
type loadedEnv struct {
	*testEnv

	rand    *rand.Rand
	now     time.Time
	history *History

	usage  map[Unit]Usage
	disk   map[string]int64 // total size; unlimited if absent
	other  map[string]int64 // disk space that is used by something else
	noise  float64          // measured traffic is off by up to this fraction
	speed  int64            // bytes that each copy advances by in a tick
	copied map[copyKey]int64
	adjust func(*View)

	maxCopies int

	changes map[subject]int // how often each unit or leadership was reassigned
}

type copyKey struct {
	unit Unit
	node string
}

func newLoadedEnv(t reporter, seed uint64, settings catalog.Settings, zones ...string) *loadedEnv {
	w := &loadedEnv{
		testEnv: newTestEnv(t, settings, zones...), rand: rand.New(rand.NewPCG(seed, 0)), now: epoch, speed: gib, maxCopies: 4,
		usage: map[Unit]Usage{}, disk: map[string]int64{}, other: map[string]int64{}, copied: map[copyKey]int64{}, changes: map[subject]int{},
	}
	w.settle()
	w.advanceCopies()
	w.forget()
	return w
}

// forget clears the history and the counts of changes.
func (w *loadedEnv) forget() {
	w.history = NewHistory(w.state, time.Minute)
	clear(w.changes)
}

// addShard creates a stream with one shard on a broker.
func (w *loadedEnv) addShard(durability catalog.Durability, owner int, u Usage) *catalog.Entry {
	w.t.Helper()
	w.down = map[string]bool{}
	for _, b := range w.state.Brokers() {
		w.down[b.NodeID] = b.NodeID != node(owner)
	}
	e := w.create(durability, 1)
	clear(w.down)
	w.usage[shardUnit(&e, 0)] = u
	return &e
}

func (w *loadedEnv) setGroups(usage func(id uint32) Usage) {
	for id := range w.state.Settings().Groups {
		w.usage[Unit{Group: id + 1}] = usage(id + 1)
	}
}

func (w *loadedEnv) place(e *catalog.Entry) catalog.ShardPlace {
	return w.state.Lookup(e.Spec.Name).Places[0]
}

// measure returns the load as the brokers would report it.
func (w *loadedEnv) measure(noise float64) *Load {
	load := &Load{Brokers: map[string]BrokerLoad{}, Units: map[Unit]Usage{}}
	for _, b := range w.state.Brokers() {
		load.Brokers[b.NodeID] = BrokerLoad{Measured: true, Steady: true, Copies: map[Unit]int64{}}
	}
	store := func(node string, unit Unit, u Usage) {
		b := load.Brokers[node]
		b.Usage, b.Copies[unit] = b.Plus(u), u.Bytes
		load.Brokers[node] = b
	}
	sample := func(unit Unit) Usage {
		u, factor := w.usage[unit], 1+noise*(2*w.rand.Float64()-1)
		u.In, u.Out = int64(float64(u.In)*factor), int64(float64(u.Out)*factor)
		load.Units[unit] = u
		return u
	}
	for _, g := range w.state.Groups()[1:] {
		u := sample(Unit{Group: g.ID})
		for _, m := range g.Members {
			if m.Node == g.Leader {
				store(m.Node, Unit{Group: g.ID}, u)
			} else {
				store(m.Node, Unit{Group: g.ID}, Usage{Bytes: u.Bytes})
			}
		}
	}
	for e := range w.state.All() {
		if owner := e.Places[0].Owner; owner != "" {
			store(owner, shardUnit(e, 0), sample(shardUnit(e, 0)))
		}
	}
	for key, bytes := range w.copied {
		store(key.node, key.unit, Usage{Bytes: bytes})
	}
	for node, total := range w.disk {
		b := load.Brokers[node]
		b.DiskTotal, b.DiskFree = total, total-b.Bytes-w.other[node]
		if load.Brokers[node] = b; b.DiskFree < 0 {
			w.t.Fatalf("the disk of %s is overfilled by %d bytes", node, -b.DiskFree)
		}
	}
	return load
}

func (w *loadedEnv) view() View {
	v := View{State: w.state, Down: w.down, Load: w.measure(w.noise), Now: w.now, MaxCopies: w.maxCopies}
	w.history = w.history.Observe(v)
	if v.History = w.history; w.adjust != nil {
		w.adjust(&v)
	}
	return v
}

// step applies a plan and lets one tick pass. It reports whether anything is moving.
func (w *loadedEnv) step() bool {
	w.t.Helper()
	c := Plan(w.view())
	for _, target := range c.Targets {
		g, _ := w.state.Group(target.ID)
		if len(target.Nodes) >= len(g.Target) && w.zonesOf(target.Nodes) < w.zonesOf(g.Target) && !slices.ContainsFunc(g.Target, func(n string) bool { return draining(w.state, n) }) {
			w.t.Fatalf("group %d: the move from %v to %v weakens the zone spread", g.ID, g.Target, target.Nodes)
		}
		if g.Target[0] != target.Nodes[0] {
			w.changes[subject{Unit{Group: g.ID}, true}]++
		}
		if len(without(target.Nodes, g.Target)) > 0 {
			w.changes[subject{unit: Unit{Group: g.ID}}]++
		}
	}
	for _, m := range c.Moves {
		w.changes[subject{unit: Unit{Incarnation: m.Incarnation, Shard: m.Shard}}]++
	}
	w.applyPlan(c)
	w.history = w.history.Applied(c.Targets)
	w.view() // the controller observes every state that it creates
	w.now = w.now.Add(tick)
	return w.advanceCopies() || !c.Empty()
}

func (w *loadedEnv) zonesOf(nodes []string) int {
	zones := map[string]bool{}
	for _, n := range nodes {
		b, _ := w.state.Broker(n)
		zones[b.Zone] = true
	}
	return len(zones)
}

// advanceCopies advances every copy by one tick, and reports whether any is left.
func (w *loadedEnv) advanceCopies() bool {
	w.t.Helper()
	copied := map[copyKey]int64{}
	advance := func(unit Unit, node string) (done bool) {
		key := copyKey{unit, node}
		copied[key] = min(w.copied[key]+w.speed, w.usage[unit].Bytes)
		return copied[key] == w.usage[unit].Bytes
	}
	for e := range w.state.Unsettled() {
		if p := e.Places[0]; advance(shardUnit(e, 0), p.Moving) {
			w.do(catalog.FinishMove{MoveShard: catalog.MoveShard{Name: e.Spec.Name, Incarnation: e.Incarnation, Epoch: p.Epoch, To: p.Moving}})
			delete(copied, copyKey{shardUnit(e, 0), p.Moving})
		}
	}
	if len(copied) > 2*w.maxCopies { // drains do not wait for the copies that improve the balance
		w.t.Fatalf("%d shards are being copied", len(copied))
	}
	for _, g := range w.state.Groups() {
		unit, done := Unit{Group: g.ID}, true
		joining := slices.DeleteFunc(slices.Clone(g.Target), g.Has)
		for _, node := range joining {
			done = advance(unit, node) && done
		}
		if !done {
			continue
		}
		report := catalog.ReportGroup{ID: g.ID, Term: g.Term + 1, Leader: g.Target[0]}
		for _, node := range g.Target {
			b, _ := w.state.Broker(node)
			delete(copied, copyKey{unit, node})
			report.Members = append(report.Members, catalog.Member{Node: node, Instance: b.Instance, Voter: true})
		}
		if g.Leader != report.Leader || len(joining) > 0 || len(g.Members) != len(g.Target) {
			w.do(report)
		}
	}
	w.copied = copied
	return len(copied) > 0
}

// converge runs until nothing has moved for longer than the first two rests. It returns the time of the last move.
func (w *loadedEnv) converge() (took time.Duration) {
	w.t.Helper()
	for began, last := w.now, w.now; w.now.Sub(last) < 5*time.Minute; {
		if w.step() {
			last, took = w.now, w.now.Sub(began)
		} else {
			w.now = w.now.Add(25 * time.Second)
		}
		if took > 2*time.Hour {
			w.t.Fatalf("placement does not converge: %+v", Explain(w.view()).Moves)
		}
	}
	return took
}

// totals returns a measure of each non-draining broker's true load.
func (w *loadedEnv) totals(measure func(Usage) int64) (out []int64) {
	brokers := w.measure(0).Brokers
	for _, node := range slices.Sorted(maps.Keys(brokers)) {
		if !draining(w.state, node) {
			out = append(out, measure(brokers[node].Usage))
		}
	}
	return out
}

// ratio returns the highest of the totals divided by their mean.
func ratio(totals []int64) float64 {
	var sum int64
	for _, n := range totals {
		sum += n
	}
	return float64(slices.Max(totals)) * float64(len(totals)) / float64(sum)
}

func storedBytes(u Usage) int64 { return u.Bytes }

func (w *loadedEnv) limit(kind LimitKind) Limit {
	w.t.Helper()
	limits := Explain(w.view()).Limits
	i := slices.IndexFunc(limits, func(l Limit) bool { return l.Kind == kind })
	if i < 0 {
		w.t.Fatalf("no limit %q among %+v", kind, limits)
	}
	return limits[i]
}
