package faultnet

import "time"

// rule describes the faults of a link. The zero value has none.
type rule struct {
	isCut         bool
	delay, jitter time.Duration
	closeOneIn    int // if positive, each chunk closes its connection with probability 1/closeOneIn
}

// Cut blocks traffic between a and b in both directions.
func (n *Network) Cut(a, b string) {
	n.updateRules(func(r *rule) { r.isCut = true }, link{a, b}, link{b, a})
}

// CutOneWay blocks traffic in one direction. Dials block in both, because a handshake needs a round trip.
func (n *Network) CutOneWay(from, to string) {
	n.updateRules(func(r *rule) { r.isCut = true }, link{from, to})
}

// Delay sets the latency of one direction to the given delay plus a random amount below the jitter.
func (n *Network) Delay(from, to string, delay, jitter time.Duration) {
	n.updateRules(func(r *rule) { r.delay, r.jitter = delay, jitter }, link{from, to})
}

// Flaky closes connections between a and b at random, with probability 1/oneIn for each chunk. A chunk is one read of
// at most 32 KiB. A oneIn of 0 disables the fault.
func (n *Network) Flaky(a, b string, oneIn int) {
	n.updateRules(func(r *rule) { r.closeOneIn = oneIn }, link{a, b}, link{b, a})
}

// Partition cuts every link between nodes of different groups. Other links are unchanged.
func (n *Network) Partition(groups ...[]string) {
	var cut []link
	for i, these := range groups {
		for j, those := range groups {
			if i == j {
				continue
			}
			for _, from := range these {
				for _, to := range those {
					cut = append(cut, link{from, to})
				}
			}
		}
	}
	n.updateRules(func(r *rule) { r.isCut = true }, cut...)
}

// Heal removes the faults of the link between a and b. It does not undo Isolate or Refuse.
func (n *Network) Heal(a, b string) {
	n.updateRules(func(r *rule) { *r = rule{} }, link{a, b}, link{b, a})
}

// HealAll removes all link faults and undoes Isolate and Refuse.
func (n *Network) HealAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.links)
	clear(n.isolated)
	clear(n.refusing)
	n.notify()
}

// Isolate cuts a node off from all others until Rejoin is called.
func (n *Network) Isolate(node string) { n.setNodeFlag(n.isolated, node, true) }

// Rejoin undoes Isolate.
func (n *Network) Rejoin(node string) { n.setNodeFlag(n.isolated, node, false) }

// Refuse sets whether dials to a node fail immediately, as if its process had stopped.
func (n *Network) Refuse(node string, on bool) { n.setNodeFlag(n.refusing, node, on) }

// Strand permanently stalls the existing connections between a and b without notifying either end. New connections
// work. It simulates a host that lost power and restarted, possibly at another address.
func (n *Network) Strand(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for r := range n.proxies {
		if r.link == (link{a, b}) || r.link == (link{b, a}) {
			r.stranded = true
		}
	}
	n.notify()
}

// Reset closes the existing connections between a and b.
func (n *Network) Reset(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for r := range n.proxies {
		if r.link == (link{a, b}) || r.link == (link{b, a}) {
			r.close()
		}
	}
}

func (n *Network) updateRules(change func(*rule), links ...link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range links {
		r := n.links[l]
		change(&r)
		n.links[l] = r
	}
	n.notify()
}

func (n *Network) setNodeFlag(set map[string]bool, node string, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	set[node] = on
	n.notify()
}

// rule returns the direction's current rule, and a channel that is closed when the rule may have changed.
func (d *direction) rule() (r rule, changed <-chan struct{}) {
	n := d.network
	n.mu.Lock()
	defer n.mu.Unlock()
	r = n.ruleOf(d.link)
	r.isCut = r.isCut || d.proxy.stranded
	return r, n.changed
}

// ruleOf returns a link's current rule. A node can always reach itself. The caller holds mu.
func (n *Network) ruleOf(l link) rule {
	if l.from == l.to {
		return rule{}
	}
	r := n.links[l]
	r.isCut = r.isCut || n.isolated[l.from] || n.isolated[l.to]
	return r
}
