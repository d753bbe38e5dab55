package placement

import (
	"cmp"
	"fmt"
	"slices"
)

// stateItems returns the shards and replicas that stay on a broker, weighted by their state and largest first. free is
// the broker's memory for shard state once the other units have left.
func (p *planner) stateItems(node string) (items []item, free int64) {
	b := p.load.Brokers[node]
	free = b.StateFree
	add := func(it item, stays bool) {
		if !stays {
			free += it.weight
		} else if it.weight > 0 {
			items = append(items, it)
		}
	}
	for _, s := range p.shards {
		add(item{shard: s, weight: b.States[s.unit]}, s.node == node)
	}
	for _, g := range p.dataGroups() {
		add(item{group: g, weight: b.States[g.unit]}, slices.Contains(g.set, node))
	}
	slices.SortStableFunc(items, func(a, b item) int { return cmp.Compare(b.weight, a.weight) })
	return items, free
}

// isFull reports whether a broker measured its memory for shard state as full.
func (p *planner) isFull(node string) bool {
	b := p.load.Brokers[node]
	return !b.HasMemory(0)
}

// staysFull reports whether a broker's memory for shard state is full, and remains so after the planned moves.
func (p *planner) staysFull(node string) bool {
	if !p.isFull(node) {
		return false
	}
	b := p.load.Brokers[node]
	_, b.StateFree = p.stateItems(node)
	return !b.HasMemory(0)
}

// fullOfState reports whether state, and not connections, takes most of a broker's memory for it. Connections follow
// their shards, so a move would only fill the destination.
func (b *BrokerLoad) fullOfState() bool { return b.StateBytes >= b.StateLimit-b.StateLimit/4 }

// relieveMemory moves state off the brokers whose memory for it is full. No stage returns a unit, because an optional
// move must leave its destination twice the free memory at which a broker counts as full.
func (p *planner) relieveMemory() {
	for _, from := range p.nodes {
		b := p.load.Brokers[from]
		for moves := 0; moves < maxLoadMoves && b.fullOfState() && p.staysFull(from); moves++ {
			t := p.bestRelief(from)
			if t.merit == 0 {
				break
			}
			if g := t.out.group; g != nil {
				p.assign(g, p.replace(g.set, from, t.to), ReasonMemory)
			} else {
				p.moveShard(t.out.shard, t.to, ReasonMemory)
			}
		}
	}
}

// bestRelief returns the move off a full broker that leaves the fuller of the two brokers the most free memory, relative
// to the size of its copy.
func (p *planner) bestRelief(from string) (best transfer) {
	items, free := p.stateItems(from)
	limit, rest := p.load.Brokers[from].StateLimit, int64(0)
	for _, it := range items {
		rest += it.weight
	}
	for _, it := range items {
		// Small items move only if no larger one can, and if together they can relieve the broker.
		if float64(it.weight) < negligibleItem*float64(limit) && (best.merit > 0 || free+rest <= limit/fullMemoryDivisor) {
			break
		}
		rest -= it.weight
		for _, to := range p.nodes {
			if to == from || p.reliefObstacle(it, from, to) != "" {
				continue
			}
			gain := it.weight
			if p.load.Brokers[to].StateLimit > 0 {
				gain = min(gain, p.capacity.freeMemory(to)-it.weight-free)
			}
			m := merit(float64(max(gain, 1)), it.usage().Bytes)
			if m > best.merit || m == best.merit && p.capacity.freeMemory(to) > p.capacity.freeMemory(best.to) {
				best = transfer{from: from, to: to, out: it, merit: m}
			}
		}
	}
	return best
}

func (it item) usage() Usage {
	if it.group != nil {
		return it.group.usage
	}
	return it.shard.usage
}

func (p *planner) reliefObstacle(it item, from, to string) LimitKind {
	switch g := it.group; {
	case g == nil:
		return p.shardObstacle(it.shard, to)
	case g.Pin == from:
		return LimitPins
	case slices.Contains(p.load.Brokers[g.Leader].Unloaded, g.unit): // the size of the state is unknown
		return obstacleUnloaded
	}
	return p.replicaObstacle(it.group, from, to, true) // the count stage evens out the replicas as far as memory allows
}

// explainFullMemory returns a limit for each broker whose memory for shard state stays full.
func (p *planner) explainFullMemory() (out []Limit) {
	for _, node := range p.nodes {
		if !p.staysFull(node) {
			continue
		}
		b := p.load.Brokers[node]
		text := fmt.Sprintf("the memory of broker %s for shard state is full (%s of %s free), so it may reject new cache keys, consumer groups "+
			"and message IDs: raise that broker's memory limit, or delete keys or caches", node, formatBytes(b.StateFree), formatBytes(b.StateLimit))
		if !b.fullOfState() {
			text += "; connections and subscriptions use part of that memory, so relays can also help"
		} else if items, _ := p.stateItems(node); len(items) > 0 {
			text += fmt.Sprintf("; %s has the most state (%s)%s", items[0], formatBytes(items[0].weight), p.reliefCause(items[0], node))
		}
		out = append(out, Limit{Kind: LimitMemoryFull, Broker: node, Message: text})
	}
	return out
}

// reliefCause completes a sentence with the reason why an item stays on a full broker. It returns "" if it knows none.
func (p *planner) reliefCause(it item, from string) string {
	found := make(map[LimitKind]bool)
	for _, to := range without(p.nodes, []string{from}) {
		found[p.reliefObstacle(it, from, to)] = true
	}
	if found[""] { // another limit reports that rebalancing is off or paused
		return ""
	}
	for _, kind := range []LimitKind{LimitPins, LimitUnfinalized, LimitCoolDown, LimitSpace, LimitZones} {
		if found[kind] {
			return " and " + obstacleTexts[kind]
		}
	}
	return ""
}
