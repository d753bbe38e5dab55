package catalog

import (
	"fmt"
	"slices"
)

func (SetTargets) kind() Kind { return "set_targets" }

func (c SetTargets) apply(t *transition) error {
	for _, target := range c.Targets {
		existing := t.next.groups[target.ID]
		switch {
		case existing == nil:
			return fmt.Errorf("catalog: set targets: %w: there is no group %d", ErrPlacement, target.ID)
		case len(target.Nodes) == 0 || len(target.Nodes) > MaxReplicas:
			return fmt.Errorf("catalog: set targets of group %d: %w: %d brokers: must be between 1 and %d", target.ID, ErrPlacement, len(target.Nodes), MaxReplicas)
		}
		for i, node := range target.Nodes {
			if t.old.brokers[node] == nil || slices.Contains(target.Nodes[:i], node) {
				return fmt.Errorf("catalog: set targets of group %d: %w: broker %q is unknown or listed twice", target.ID, ErrPlacement, node)
			}
		}
		if g := existing.withTarget(target.Nodes); !existing.Pending && !slices.Equal(existing.Target, g.Target) {
			t.setGroup(g)
		}
	}
	return nil
}

func (ReportGroup) kind() Kind { return "report_group" }

func (c ReportGroup) apply(t *transition) error {
	existing := t.old.groups[c.ID]
	switch {
	case existing == nil:
		return fmt.Errorf("catalog: report group %d: %w: there is no such group", c.ID, ErrPlacement)
	case c.Term < existing.Term:
		return fmt.Errorf("catalog: report group %d: %w: term %d is older than term %d", c.ID, ErrStale, c.Term, existing.Term)
	case len(c.Members) > 2*MaxBrokers || c.Leader != "" && !nodePattern.MatchString(c.Leader):
		return fmt.Errorf("catalog: report group %d: invalid report with %d members and leader %.80q", c.ID, len(c.Members), c.Leader)
	}
	for _, m := range c.Members {
		if !nodePattern.MatchString(m.Node) || !instancePattern.MatchString(m.Instance) {
			return fmt.Errorf("catalog: report group %d: invalid member %.80q, instance %.80q", c.ID, m.Node, m.Instance)
		}
	}
	g := *existing
	g.Pending = false
	g.Term, g.Leader, g.Members = c.Term, c.Leader, slices.Clone(c.Members)
	if existing.Pending || g.Term != existing.Term || g.Leader != existing.Leader || !slices.Equal(g.Members, existing.Members) {
		t.setGroup(g)
	}
	return nil
}
