package placement

import (
	"fmt"
	"slices"
)

// dominantShare is the part of a broker's traffic above which moving everything else would not relieve it.
const dominantShare = 0.75

// explainFollowerReads adds a limit for each busy broker whose traffic is mostly that of one group with subscribers on its
// followers. Such a cluster can be balanced, and yet a new broker would get none of the load.
func (p *planner) explainFollowerReads(traffic *scale, limits []Limit) []Limit {
	for _, g := range p.dataGroups() {
		if !slices.ContainsFunc(g.set, func(node string) bool { return p.load.Brokers[node].FollowerOut[g.ID] > 0 }) {
			continue
		}
		for i, node := range g.set {
			rate := p.load.Brokers[node].FollowerOut[g.ID]
			if i == 0 {
				rate += g.usage.Traffic()
			}
			if float64(rate) <= dominantShare*max(float64(traffic.totals[node]), traffic.mean) ||
				slices.ContainsFunc(limits, func(l Limit) bool { return l.Kind == LimitHotShard && l.Broker == node }) {
				continue
			}
			limits = append(limits, Limit{Kind: LimitHotShard, Broker: node, Message: fmt.Sprintf(
				"broker %s has %s/s for group %d, whose followers already serve subscribers, so more brokers cannot help: add relays or shards",
				node, formatBytes(rate), g.ID)})
		}
	}
	return limits
}
