package sim

import (
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/internal/testkit/simcluster"
)

func names(nodes []*simcluster.Node) (list []string) {
	for _, n := range nodes {
		list = append(list, n.Name)
	}
	return list
}

func (r *run) breakLinks(what string, node *simcluster.Node, apply func()) {
	r.logf("%s", what)
	r.faults = append(r.faults, fault{what: what, node: node, links: apply, heal: r.applyLinks})
	apply()
}

// applyLinks gives the network exactly the faults in effect, which may overlap.
func (r *run) applyLinks() {
	r.c.Net.HealAll()
	for _, f := range r.faults {
		if f.links != nil {
			f.links()
		}
	}
}

func (r *run) cut(from, to []string, oneWay bool) {
	for _, a := range from {
		for _, b := range to {
			if r.c.Net.CutOneWay(a, b); !oneWay {
				r.c.Net.CutOneWay(b, a)
			}
		}
	}
}

// isolate cuts a broker off from the others, but not from clients and relays.
func (r *run) isolate() {
	if n := r.victim(); n != nil {
		r.cutOff(n, r.oneIn(4))
	}
}

func (r *run) cutOff(n *simcluster.Node, oneWay bool) {
	r.breakLinks(fmt.Sprintf("isolate %s (one way: %v)", n.Name, oneWay), n, func() { r.cut([]string{n.Name}, names(r.brokers), oneWay) })
}

// partition splits the brokers in two. Sometimes one broker still reaches both sides.
func (r *run) partition() {
	nodes := names(r.brokers)
	r.rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	nodes = nodes[r.rand.IntN(2):]
	split, oneWay := 1+r.rand.IntN(len(nodes)-1), r.oneIn(4)
	from, to := nodes[:split], nodes[split:]
	r.breakLinks(fmt.Sprintf("partition %v from %v (one way: %v)", from, to, oneWay), nil, func() { r.cut(from, to, oneWay) })
}

func (r *run) degradeLink() {
	a, b := pick(r, r.brokers...).Name, pick(r, slices.Concat(names(r.brokers), []string{simcluster.ClientHost})...)
	how, delay := pick(r, "delay", "loss", "reset", "stall"), pick(r, 20*time.Millisecond, 400*time.Millisecond)
	apply := func() {}
	switch how {
	case "delay":
		apply = func() { r.c.Net.Delay(a, b, delay, 20*time.Millisecond) }
	case "loss":
		apply = func() { r.c.Net.Flaky(a, b, 30) }
	case "reset":
		r.c.Net.Reset(a, b)
	case "stall":
		r.c.Net.Strand(a, b)
	}
	r.breakLinks(fmt.Sprintf("%s between %s and %s", how, a, b), nil, apply)
}
