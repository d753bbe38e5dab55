package plan

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
)

// simCluster models the cluster's metadata: its members and the replicas of each group.
type simCluster struct {
	now         time.Time
	id          string
	rf          int
	voters      int
	brokers     map[string]*simBroker // members
	groups      []*simGroup           // the first is the metadata group
	unfinalized bool                  // the format version has no cordons
	lopsided    bool                  // leaders are not rebalanced
}

type simProcess struct {
	ordinal  int32
	instance string
}

type simBroker struct {
	node, instance string
	ordinal        int32
	up, draining   bool
	cordoned       bool
	joined         time.Time
}

type simGroup struct {
	id      uint32
	target  []string
	leader  string
	members []*simMember
}

type simMember struct {
	node, instance string
	voter          bool
	behind         int // ticks until it has caught up, while it is up and there is a leader
}

const simGroups = 4

func newSimCluster() *simCluster {
	return &simCluster{brokers: make(map[string]*simBroker)}
}

func (c *simCluster) member(g *simGroup, node string) *simMember {
	i := slices.IndexFunc(g.members, func(m *simMember) bool { return m.node == node })
	if i < 0 {
		return nil
	}
	return g.members[i]
}

func (c *simCluster) isUp(m *simMember) bool {
	b := c.brokers[m.node]
	return b != nil && b.up && b.instance == m.instance
}

// hasQuorum reports whether a majority of voters is up and one of them is caught up.
func (c *simCluster) hasQuorum(g *simGroup) bool {
	voters, up := 0, 0
	for _, m := range g.members {
		if m.voter {
			voters++
			if c.isUp(m) {
				up++
			}
		}
	}
	return voters > 0 && up >= voters/2+1
}

// step advances one tick with the given running brokers.
func (c *simCluster) step(now time.Time, running map[string]simProcess) {
	c.now = now
	if c.id == "" {
		c.bootstrap(running)
		return
	}
	for _, b := range c.brokers {
		p, runs := running[b.node]
		b.up = runs && p.instance == b.instance
	}
	for _, g := range c.groups {
		c.elect(g)
	}
	if !c.hasQuorum(c.groups[0]) {
		return
	}
	for _, node := range slices.Sorted(maps.Keys(running)) {
		c.admit(node, running[node])
	}
	c.place()
	for _, g := range c.groups {
		c.changeMembers(g)
	}
}

// bootstrap creates the cluster once enough brokers are running to host the groups.
func (c *simCluster) bootstrap(running map[string]simProcess) {
	if c.rf == 0 || len(running) < max(c.rf, c.voters) {
		return
	}
	c.id = "c1"
	for node, p := range running {
		c.brokers[node] = &simBroker{node: node, instance: p.instance, ordinal: p.ordinal, up: true, joined: c.now}
	}
	for i := range simGroups + 1 {
		c.groups = append(c.groups, &simGroup{id: uint32(i)})
	}
	c.place()
	for _, g := range c.groups {
		for _, node := range g.target {
			g.members = append(g.members, &simMember{node: node, instance: c.brokers[node].instance, voter: true})
		}
		c.elect(g)
	}
}

// elect chooses a leader if there is a quorum, and lets members catch up.
func (c *simCluster) elect(g *simGroup) {
	if !c.hasQuorum(g) {
		g.leader = ""
		return
	}
	fit := func(node string) bool {
		m := c.member(g, node)
		return m != nil && m.voter && c.isUp(m) && m.behind == 0
	}
	if !fit(g.leader) {
		g.leader = ""
		for _, m := range g.members {
			if fit(m.node) {
				g.leader = m.node
				break
			}
		}
	}
	for _, m := range g.members {
		switch {
		case !c.isUp(m):
			m.behind = 2 // it misses the writes while it is down
		case g.leader != "" && m.behind > 0:
			m.behind--
		}
	}
}

// admit adds a broker, or replaces the member that has its node ID.
func (c *simCluster) admit(node string, p simProcess) {
	b := c.brokers[node]
	if b != nil && b.instance == p.instance {
		return
	}
	c.brokers[node] = &simBroker{node: node, instance: p.instance, ordinal: p.ordinal, up: true, joined: c.now, draining: b != nil && b.draining, cordoned: b != nil && b.cordoned}
}

// eligible returns the brokers for a group that should have the given number of voters, by ordinal.
func (c *simCluster) eligible(voters int) (nodes []string) {
	up := 0
	for _, b := range c.brokers {
		if b.draining {
			continue
		}
		if nodes = append(nodes, b.node); b.up {
			up++
		}
	}
	slices.SortFunc(nodes, func(a, b string) int { return int(c.brokers[a].ordinal - c.brokers[b].ordinal) })
	return slices.DeleteFunc(nodes, func(n string) bool {
		return c.brokers[n].cordoned && (voters == 1 || !c.brokers[n].up && up >= voters)
	})
}

// place assigns replicas to brokers with as few moves as possible.
func (c *simCluster) place() {
	holds := make(map[string]int)
	for _, g := range c.groups {
		want := c.rf
		if g.id == 0 {
			want = c.voters
		}
		nodes := c.eligible(want)
		if want = min(want, len(nodes)); want == 0 {
			continue
		}
		var target []string
		for _, node := range g.target {
			if slices.Contains(nodes, node) && len(target) < want {
				target = append(target, node)
			}
		}
		for len(target) < want {
			rest := slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return slices.Contains(target, n) })
			least := rest[0] // the metadata group takes the lowest ordinals
			for _, n := range rest {
				if g.id != 0 && holds[n] < holds[least] {
					least = n
				}
			}
			target = append(target, least)
		}
		for _, n := range target {
			holds[n]++
		}
		g.target = target
	}
}

// changeMembers applies one membership change to a group.
func (c *simCluster) changeMembers(g *simGroup) {
	if g.leader == "" {
		return
	}
	for _, node := range g.target {
		b, m := c.brokers[node], c.member(g, node)
		switch {
		case m == nil && b.up:
			g.members = append(g.members, &simMember{node: node, instance: b.instance, behind: 2})
			return
		case m != nil && m.instance != b.instance && b.up: // it has a new disk, so it rejoins as a learner
			m.instance, m.voter, m.behind = b.instance, false, 2
			return
		case m != nil && !m.voter && c.isUp(m) && m.behind == 0:
			m.voter = true
			return
		}
	}
	for i, m := range g.members {
		if slices.Contains(g.target, m.node) {
			continue
		}
		if m.voter {
			all := slices.ContainsFunc(g.target, func(n string) bool { t := c.member(g, n); return t == nil || !t.voter || t.behind > 0 })
			if all {
				continue
			}
		}
		if m.node == g.leader {
			g.leader = g.target[0]
			return
		}
		g.members = slices.Delete(g.members, i, i+1)
		return
	}
}

// caughtUp reports whether all of a broker's assigned replicas are caught up.
func (c *simCluster) caughtUp(node string) bool {
	for _, g := range c.groups {
		m := c.member(g, node)
		if slices.Contains(g.target, node) && (m == nil || !m.voter) || m != nil && (m.behind > 0 || !c.isUp(m)) {
			return false
		}
	}
	return true
}

// status returns the status that a broker would report, or nil if no broker is up.
func (c *simCluster) status() *admin.ClusterStatus {
	if !slices.ContainsFunc(slices.Collect(maps.Values(c.brokers)), func(b *simBroker) bool { return b.up }) {
		return nil
	}
	s := &admin.ClusterStatus{Cluster: c.id, Replicas: c.rf, Voters: c.voters, Leader: c.groups[0].leader}
	if s.Leader == "" {
		s.Problem = "the metadata group has no leader"
	}
	for _, g := range c.groups {
		out := admin.ClusterGroup{Group: g.id, Target: g.target, Leader: g.leader}
		for _, m := range g.members {
			out.Members = append(out.Members, admin.ClusterMember{
				Node: m.node, Instance: m.instance, Voter: m.voter, Up: c.isUp(m), CaughtUp: m.behind == 0,
			})
		}
		s.Groups = append(s.Groups, out)
	}
	for _, node := range slices.Sorted(maps.Keys(c.brokers)) {
		s.Brokers = append(s.Brokers, c.brokerStatus(c.brokers[node]))
	}
	return s
}

func (c *simCluster) brokerStatus(b *simBroker) admin.ClusterBroker {
	out := admin.ClusterBroker{
		Node: b.node, Instance: b.instance, Peer: fmt.Sprintf("%s-%d.felix-brokers.shop.svc:5002", simName, b.ordinal),
		Joined: b.joined, Up: b.up, Draining: b.draining, Cordoned: b.cordoned, InSync: b.up && c.caughtUp(b.node), CanStop: true,
	}
	if b.up {
		out.Facts = &admin.BrokerFacts{Ready: true}
	}
	for _, g := range c.groups {
		m := c.member(g, b.node)
		if m == nil {
			continue
		}
		if g.id != 0 {
			out.Replicas++
			if g.leader == b.node {
				out.Leads++
			}
		}
		out.Voter = out.Voter || g.id == 0 && m.voter
		if m.voter && !c.survives(g, b.node) {
			out.CanStop = false
			out.Because = append(out.Because, fmt.Sprintf("without it there would be no majority of group %d", g.id))
		}
	}
	return out
}

// survives reports whether a group has a quorum without node.
func (c *simCluster) survives(g *simGroup, node string) bool {
	voters, others := 0, 0
	for _, m := range g.members {
		if !m.voter {
			continue
		}
		voters++
		if m.node != node && c.isUp(m) && m.behind == 0 {
			others++
		}
	}
	return others >= voters/2+1
}

// hasReplica reports whether node is a member of any group.
func (c *simCluster) hasReplica(node string) bool {
	return slices.ContainsFunc(c.groups, func(g *simGroup) bool { return c.member(g, node) != nil || slices.Contains(g.target, node) })
}
