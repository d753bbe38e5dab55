package placement

import (
	"fmt"
	"slices"
)

// noteMemoryLimit records an explanation for each of the brokers that cannot receive an item for lack of memory.
// optional is true for a move that only improves the balance.
func (p *planner) noteMemoryLimit(it item, optional bool, nodes ...string) {
	for _, node := range nodes {
		var s shortage
		if it.group != nil {
			s = p.capacity.check(node, it.group.unit, it.group.usage, optional)
		} else {
			s = p.capacity.check(node, it.shard.unit, it.shard.most, optional)
		}
		if s.kind == lacksMemory && p.memoryLimits[node] == "" {
			purpose := "for a drain or repair"
			if optional {
				purpose = "to improve the balance"
			}
			p.memoryLimits[node] = fmt.Sprintf("broker %s cannot receive %s %s, because %s: raise that broker's memory limit, or delete keys or caches",
				node, it, purpose, s.describe(node))
		}
	}
}

// explainMemory returns a limit for each broker whose memory prevents a drain, a repair or a better balance.
func (p *planner) explainMemory() (out []Limit) {
	if p.optional {
		p.noteReplicaCountLimits()
	}
	if p.optional && p.v.Load != nil && p.paused == nil {
		if p.busy {
			p.noteScaleLimits(p.trafficScale())
		}
		p.noteScaleLimits(p.storageScale())
	}
	for _, node := range p.nodes {
		if text := p.memoryLimits[node]; text != "" {
			out = append(out, Limit{Kind: LimitSpace, Broker: node, Message: text})
		}
	}
	return out
}

// noteReplicaCountLimits notes the brokers that have too few replicas for lack of memory.
func (p *planner) noteReplicaCountLimits() {
	for _, to := range p.nodes {
		for _, g := range p.dataGroups() {
			if slices.ContainsFunc(g.set, func(from string) bool {
				return p.replicas[from] >= p.replicas[to]+2 && p.replace(g.set, from, to) != nil
			}) {
				p.noteMemoryLimit(item{group: g}, true, to)
			}
		}
	}
}

// noteScaleLimits notes the brokers that would receive more of a scale's load if they had the memory.
func (p *planner) noteScaleLimits(s *scale) {
	for _, from := range p.nodes {
		for _, to := range p.nodes {
			if s.mean == 0 || s.balanced(from, to) {
				continue
			}
			for _, it := range s.worthwhile(from) {
				if s.gain(it.weight, from, to) == 0 {
					continue
				}
				if _, obstacle := s.check(it, from, to, false); obstacle == LimitSpace {
					p.noteMemoryLimit(it, true, to)
				}
			}
		}
	}
}
