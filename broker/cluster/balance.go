package cluster

import (
	"slices"
	"time"

	"felix.dev/felix/broker/catalog"
)

// balancer decides when to transfer a group to its preferred leader. It transfers one group at a time, and
// backs off exponentially for a group that needs repeated transfers.
type balancer struct {
	settle time.Duration
	groups map[uint32]*balance
	until  time.Time // no transfer starts before this time, unless urgent is set
	rush   bool      // an administrator requested a rebalance; skip the delays until it is complete
}

// groupBalance is the rebalancing history of one group.
type balance struct {
	leader string
	since  time.Time // when leader was first observed
	tries  int
	next   time.Time // earliest time of the next attempt
}

// maxBalanceBackoff limits the delay between two transfers of the same group.
const maxSettle = 10 * time.Minute

func newBalancer(settle time.Duration) *balancer {
	return &balancer{settle: settle, groups: make(map[uint32]*balance)}
}

// leaderTransfer describes a transfer of a group's leadership between two brokers.
type handover struct {
	group    uint32
	from, to string
}

// next returns the transfer to start now, if any. eligible reports whether a broker can currently lead a
// group. pending reports whether any group needs a transfer, now or later.
func (b *balancer) next(
	now time.Time, groups []catalog.Group, leader func(uint32) string, fit func(group uint32, node string) bool,
) (h handover, ok, pending bool) {
	var found *handover
	for i := range groups {
		g := &groups[i]
		leads := leader(g.ID)
		have := b.groups[g.ID]
		if have == nil {
			have = &balance{}
			b.groups[g.ID] = have
		}
		if have.leader != leads {
			have.leader, have.since = leads, now
		}
		first := slices.IndexFunc(g.Target, func(node string) bool { return fit(g.ID, node) })
		if leads == "" || first < 0 || g.Target[first] == leads {
			continue
		}
		pending = true
		patient := !b.rush && (now.Sub(have.since) < b.settle || now.Before(b.until))
		if found == nil && !patient && !now.Before(have.next) {
			found = &handover{g.ID, leads, g.Target[first]}
		}
	}
	b.rush = b.rush && pending
	if found == nil {
		return handover{}, false, pending
	}
	tried := b.groups[found.group]
	tried.next = now.Add(min(b.settle<<min(tried.tries, 10), maxSettle))
	tried.tries++
	b.until = now.Add(b.settle / 5)
	return *found, true, true
}

// expedite clears every group's backoff and skips the delays until all leaders are balanced.
func (b *balancer) forget() {
	for _, have := range b.groups {
		have.tries, have.next = 0, time.Time{}
	}
	b.rush = true
}

// resetStable clears the backoff of groups that have had their preferred leader for maxBalanceBackoff.
func (b *balancer) calm(now time.Time, groups []catalog.Group) {
	for _, g := range groups {
		if have := b.groups[g.ID]; have != nil && len(g.Target) > 0 && have.leader == g.Target[0] && now.Sub(have.since) > maxSettle {
			have.tries = 0
		}
	}
}
