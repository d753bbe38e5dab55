package decide

import (
	"cmp"
	"slices"
	"strings"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
)

// Transfer is a planned leadership transfer.
type Transfer struct {
	Group    uint32
	From, To string
}

// TransferOne plans the leadership transfer of one group to the named broker, or to the group's preferred leader if the
// name is empty. It returns a *Refusal unless that broker is a voter that is up and in sync.
func TransferOne(c *admin.ClusterStatus, group uint32, to string) (Transfer, error) {
	g := clusterops.FindGroup(c, group)
	if g == nil {
		return Transfer{}, refuse("run 'kubectl felix status -o wide' to list the groups", "there is no group %d", group)
	}
	if to == "" && len(g.Target) > 0 {
		to = g.Target[0]
	}
	if !clusterops.CanLead(g, to) {
		return Transfer{}, refuse("", "%s cannot lead group %d now: it must be a voter that is up and in sync (members: %s)", to, group, memberNames(g))
	}
	return Transfer{group, g.Leader, to}, nil
}

// TransferAll plans the transfer of all groups that a broker leads, each to the eligible member that leads the fewest
// groups. It returns the groups without an eligible member separately.
func TransferAll(c *admin.ClusterStatus, node string) (all []Transfer, ineligible []uint32) {
	leads := map[string]int{}
	for i := range c.Brokers {
		leads[c.Brokers[i].Node] = c.Brokers[i].Leads
	}
	for i := range c.Groups {
		g := &c.Groups[i]
		if g.Leader != node {
			continue
		}
		var others []string
		for _, m := range g.Members {
			if m.Node != node && clusterops.CanLead(g, m.Node) && !isDraining(c, m.Node) {
				others = append(others, m.Node)
			}
		}
		if len(others) == 0 {
			ineligible = append(ineligible, g.Group)
			continue
		}
		to := slices.MinFunc(others, func(a, b string) int { return cmp.Or(cmp.Compare(leads[a], leads[b]), cmp.Compare(a, b)) })
		leads[to]++
		all = append(all, Transfer{g.Group, node, to})
	}
	return all, ineligible
}

func isDraining(c *admin.ClusterStatus, node string) bool {
	return slices.ContainsFunc(c.Brokers, func(b admin.ClusterBroker) bool { return b.Node == node && b.Draining })
}

func memberNames(g *admin.ClusterGroup) string {
	var names []string
	for _, m := range g.Members {
		names = append(names, m.Node)
	}
	return strings.Join(names, ", ")
}
