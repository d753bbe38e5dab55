package show

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/text/term"
)

// printGroupTable prints the Raft groups that need attention, or all of them if wide is set, and any shard moves.
func printGroupTable(w io.Writer, s *Snapshot, wide bool) {
	if s.Cluster == nil || len(s.Cluster.Groups) == 0 {
		return
	}
	printSection(w, "Groups")
	t := term.NewKubectlTable("GROUP", "LEADER", "TERM", "MEMBERS", "LAG", "NEXT")
	normal := 0
	for i := range s.Cluster.Groups {
		g := &s.Cluster.Groups[i]
		if !wide && isSettled(g) {
			normal++
			continue
		}
		t.Row(groupRow(g)...)
	}
	fmt.Fprint(w, t)
	if normal > 0 {
		fmt.Fprintf(w, "%s with a leader and all members in sync (-o wide shows all)\n", term.Plural(normal, "group"))
	}
	for _, m := range s.Cluster.Moves {
		line := fmt.Sprintf("%s is moving from %s to %s", clusterops.Shard(m.Name, m.Shard), m.From, m.To)
		if m.Problem != "" {
			line += ": " + m.Problem
		}
		fmt.Fprintln(w, line)
	}
	printPlacement(w, s.Cluster)
}

// isSettled reports whether a group has a leader, all members in sync and no pending change.
func isSettled(g *admin.ClusterGroup) bool {
	if g.Leader == "" || g.Next != "" {
		return false
	}
	for _, m := range g.Members {
		if !m.Up || !m.CaughtUp || m.State != "" {
			return false
		}
	}
	return true
}

func groupRow(g *admin.ClusterGroup) []any {
	leader := g.Leader
	leader = cmp.Or(leader, "none")
	var members, notes []string
	behind := uint64(0)
	for _, m := range g.Members {
		name := m.Node
		switch {
		case !m.Up:
			name += "!"
		case !m.Voter:
			name += "+"
		}
		members = append(members, name)
		behind = max(behind, m.Lag)
		if m.State != "" {
			notes = append(notes, m.Node+": "+m.State)
		}
	}
	if g.Next != "" {
		notes = append([]string{g.Next}, notes...)
	}
	return []any{g.Group, leader, g.Term, strings.Join(members, " "), behind, strings.Join(notes, "; ")}
}
