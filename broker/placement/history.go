package placement

import (
	"maps"
	"slices"
	"time"

	"felix.dev/felix/broker/catalog"
)

// History remembers the recent moves, and the moves that an undrain or a cancelled rebalance has made unwanted. It is
// derived from successive catalog states, so every broker has one and it survives a change of metadata leader.
//
// A History is immutable. A nil History is empty.
type History struct {
	state *catalog.State
	rest  time.Duration

	departures map[subject][]departure // oldest first

	// planned has the targets that a plan has set. A cancelled rebalance reverts only these, and not a manual move.
	planned map[uint32][]string

	cancelledShards   map[Unit]uint64     // the epoch of each unwanted shard move
	cancelledReplicas map[uint32][]string // by group, the brokers that should keep their replicas
}

// subject is a shard, a group's replicas or a group's leadership.
type subject struct {
	unit   Unit
	leader bool
}

// departure records that a subject left a broker, or that its move to the broker was cancelled.
type departure struct {
	node string
	at   time.Time
}

const (
	// restGrowth multiplies the rest for each further move that is still remembered.
	restGrowth = 4
	// rememberedRests is how long a move is remembered, as a multiple of the rest.
	rememberedRests = 30
)

// NewHistory returns an empty history that starts at a catalog state. After a move, balancing by load leaves the unit
// alone for the rest period, and four times as long after each further move. For 30 rest periods, it does not return
// the unit to a broker that the unit has left.
func NewHistory(st *catalog.State, rest time.Duration) *History {
	return &History{
		state: st, rest: rest, planned: map[uint32][]string{},
		departures: map[subject][]departure{}, cancelledShards: map[Unit]uint64{}, cancelledReplicas: map[uint32][]string{},
	}
}

// Applied returns the history after a plan's targets were set. Only the broker that set them knows of this.
func (h *History) Applied(targets []catalog.GroupTarget) *History {
	next := *h
	next.planned = maps.Clone(h.planned)
	for _, t := range targets {
		next.planned[t.ID] = t.Nodes
	}
	return &next
}

// Observe returns the history after the catalog has reached v.State. It uses only that field, v.Load and v.Now.
func (h *History) Observe(v View) *History {
	st := v.State
	next := NewHistory(st, h.rest)
	before, after := h.state.Rebalancing(), st.Rebalancing()
	if before.Request.ID == after.Request.ID { // a requested rebalance is not bound by earlier moves
		for s, list := range h.departures {
			if i := slices.IndexFunc(list, func(d departure) bool { return v.Now.Sub(d.at) < rememberedRests*h.rest }); i >= 0 {
				next.departures[s] = slices.Clip(list[i:])
			}
		}
	}
	undrained := func(node string) bool { return draining(h.state, node) && !draining(st, node) }
	cancelled := after.PausedUntil.After(before.PausedUntil) || after.Request.Cancelled && after.Request != before.Request
	next.observeShards(h, &v, undrained)
	next.observeGroups(h, &v, undrained, cancelled)
	return next
}

// draining reports whether a broker is draining or cordoned.
func draining(st *catalog.State, node string) bool {
	b, _ := st.Broker(node)
	return !b.AcceptsShards()
}

// record adds a departure, unless it was part of a drain.
func (h *History) record(previous *History, s subject, node string, now time.Time) {
	if !draining(h.state, node) && !draining(previous.state, node) {
		h.departures[s] = append(h.departures[s], departure{node, now})
	}
}

func (h *History) observeShards(previous *History, v *View, undrained func(node string) bool) {
	for change := range h.state.Changes(previous.state) {
		if change.Old == nil || change.New == nil || change.Old.Incarnation != change.New.Incarnation {
			continue
		}
		for i, was := range change.Old.Places[:min(len(change.Old.Places), len(change.New.Places))] {
			s := subject{unit: shardUnit(change.New, uint32(i))}
			if is := change.New.Places[i]; is.Owner != was.Owner {
				h.record(previous, s, was.Owner, v.Now)
			} else if was.Cause == catalog.CauseRebalance && is.Epoch != was.Epoch {
				h.record(previous, s, was.Moving, v.Now)
			}
		}
	}
	for e := range h.state.Unsettled() {
		for i, p := range e.Places {
			unit := shardUnit(e, uint32(i))
			if p.Moving != "" && p.Cause == catalog.CauseDrain && !draining(h.state, p.Owner) && (undrained(p.Owner) || previous.cancelsShard(unit, p.Epoch)) {
				h.cancelledShards[unit] = p.Epoch
			}
		}
	}
}

func (h *History) observeGroups(previous *History, v *View, undrained func(node string) bool, cancelled bool) {
	busy := v.Load != nil && v.Load.busy(h.state)
	for _, g := range h.state.Groups() {
		unit := Unit{Group: g.ID}
		was, _ := previous.state.Group(g.ID)
		if !slices.Equal(was.Target, g.Target) {
			for _, node := range without(was.Target, g.Target) {
				h.record(previous, subject{unit: unit}, node, v.Now)
			}
			if busy && len(was.Target) > 0 && len(g.Target) > 0 && was.Target[0] != g.Target[0] && v.Load.Units[unit].Traffic() >= minGroupTraffic {
				h.record(previous, subject{unit: unit, leader: true}, was.Target[0], v.Now)
			}
		}
		if joining, leaving := replicaMoves(&g); len(joining) > 0 {
			planned := sameTarget(previous.planned[g.ID], g.Target)
			if planned {
				h.planned[g.ID] = g.Target
			}
			for _, node := range leaving {
				if !draining(h.state, node) && (undrained(node) || cancelled && planned || previous.cancelsReplica(g.ID, node) && slices.Equal(was.Target, g.Target)) {
					h.cancelledReplicas[g.ID] = append(h.cancelledReplicas[g.ID], node)
				}
			}
		}
	}
}

func (h *History) departuresOf(unit Unit, leader bool) []departure {
	if h == nil {
		return nil
	}
	return h.departures[subject{unit, leader}]
}

// left reports whether a unit, or a group's leadership, recently left a broker.
func (h *History) left(unit Unit, leader bool, node string) bool {
	return slices.ContainsFunc(h.departuresOf(unit, leader), func(d departure) bool { return d.node == node })
}

// resting reports whether a unit, or a group's leadership, moved too recently to move again.
func (h *History) resting(unit Unit, leader bool, now time.Time) bool {
	list := h.departuresOf(unit, leader)
	if len(list) == 0 {
		return false
	}
	rest := h.rest
	for range min(len(list)-1, 2) {
		rest *= restGrowth
	}
	return now.Sub(list[len(list)-1].at) < rest
}

// leaderMoved reports whether a group's leadership recently moved while the group had traffic.
func (h *History) leaderMoved(group uint32) bool {
	return len(h.departuresOf(Unit{Group: group}, true)) > 0
}

// formerLeaders returns the brokers that recently gave up the leadership of a group with traffic.
func (h *History) formerLeaders() map[string]bool {
	if h == nil {
		return nil
	}
	out := make(map[string]bool)
	for s, list := range h.departures {
		for _, d := range list {
			out[d.node] = out[d.node] || s.leader
		}
	}
	return out
}

func (h *History) cancelsShard(unit Unit, epoch uint64) bool {
	if h == nil {
		return false
	}
	cancelled, ok := h.cancelledShards[unit]
	return ok && cancelled == epoch
}

func (h *History) cancelsReplica(group uint32, from string) bool {
	return h != nil && slices.Contains(h.cancelledReplicas[group], from)
}
