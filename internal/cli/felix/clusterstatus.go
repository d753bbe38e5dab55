package felix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/text/term"
	"felix.dev/felix/internal/text/usertext"
)

func (a *app) clusterStatus() *cobra.Command {
	cmd := &cobra.Command{
		Use: "status", Short: "Show brokers, Raft groups and problems",
		Long: `Show the cluster's brokers, Raft groups and shard migrations, as reported by the broker you connect to.
The output ends with the problems that the broker knows of, and a remedy for each.

  VOTER      the broker votes in the metadata group (group 0), which stores the catalog
  IN-SYNC    all of the broker's replicas are up to date
  CAN-STOP   every group keeps its quorum if the broker stops now
  MEMBERS    + marks a learner and ! marks an unreachable member
  LAG        Raft log entries by which the slowest member trails the leader, even if that member is unreachable

During a rolling restart, wait for IN-SYNC on the restarted broker and CAN-STOP on the next one.
On a standalone broker, --check shows only the problems, and the command fails without that flag. To show such a
broker's format versions, use 'felix cluster finalize --dry-run'.`,
		Example: "  felix cluster status\n  felix cluster status -o json\n  felix cluster status --check",
		Args:    checkArgs(cobra.NoArgs),
	}
	a.addConnectionFlags(cmd)
	output := outputFlag(cmd)
	check := cmd.Flags().Bool("check", false, "exit with status 1 if there is a problem")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			ctx, cancel := context.WithTimeout(ctx, adminTimeout)
			defer cancel()
			st, err := q.ClusterStatus(ctx)
			if errors.Is(err, &admin.Error{Code: admin.CodeNotFound}) {
				if *check {
					return a.checkStandalone(ctx, q, output.value)
				}
				if v, verr := q.FormatVersions(ctx); verr == nil {
					return fmt.Errorf("show cluster: %w (standalone, %s); pass --check to list its problems", err, describeFormat(v))
				}
			}
			if err != nil {
				return fmt.Errorf("show cluster: %w", err)
			}
			list := clusterProblems(&st)
			st.Problems, st.ProblemsOmitted = list.Problems, list.Omitted
			if output.value == "table" {
				err = showCluster(a.env.Stdout, &st, term.NewStyle(a.env.Stdout, a.env.Sources.Getenv))
			} else {
				err = printAs(a.env.Stdout, output.value, st, nil)
			}
			if err != nil || !*check {
				return err
			}
			return failOnProblems(list)
		})
	}
	return cmd
}

func clusterHeading(st *admin.ClusterStatus, style term.Style) string {
	isRelay := st.Cluster == "" && len(st.Groups) == 0 && len(st.Brokers) == 1 && st.Brokers[0].Peer == ""
	if isRelay {
		return "relay " + st.Asked
	}
	return fmt.Sprintf("cluster %s, metadata leader %s, reported by %s", cmp.Or(st.Cluster, "unknown"), cmp.Or(st.Leader, style.Bad("none")), st.Asked)
}

// showBlockedHandOvers prints a line for each running broker or relay that cannot hand clients over.
func showBlockedHandOvers(w io.Writer, st *admin.ClusterStatus, style term.Style) {
	for i := range st.Brokers {
		b := &st.Brokers[i]
		if !b.Up || b.Facts == nil || b.Facts.Load == nil {
			continue
		}
		if h := b.Facts.Load.HandOver; h != nil && h.State == admin.HandOverBlocked {
			fmt.Fprintln(w, style.Warn(usertext.Escape(b.Node+" cannot hand clients over: "+h.Cause)))
		}
	}
}

func showCluster(w io.Writer, st *admin.ClusterStatus, style term.Style) error {
	fmt.Fprintln(w, clusterHeading(st, style))
	if st.Format != nil {
		fmt.Fprintln(w, describeFormat(*st.Format))
	}
	if st.Rebalancing != nil {
		fmt.Fprintln(w, clusterops.State(st.Rebalancing))
	}
	if st.Problem != "" {
		fmt.Fprintln(w, style.Bad(usertext.Escape(st.Problem)))
	}
	showBlockedHandOvers(w, st, style)
	fmt.Fprintln(w)
	tables := []*term.Table{brokerTable(st, style), groupTable(st, style)}
	if t := usageTable(st); t.Len() > 0 {
		tables = append(tables, t)
	}
	if t := repairTable(st, style); t.Len() > 0 {
		tables = append(tables, t)
	}
	if len(st.Moves) > 0 {
		tables = append(tables, moveTable(st, style))
	}
	if pins := clusterops.Pins(st); len(pins) > 0 {
		tables = append(tables, pinTable(pins))
	}
	if len(st.Diverged) > 0 {
		tables = append(tables, divergedTable(st))
	}
	for _, t := range tables {
		if err := t.FitTo(w).Write(w); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	if n := leaderlessGroups(st); n > 0 && len(st.Problems) == 0 {
		_, err := fmt.Fprintln(w, style.Warn("no leader in "+term.Plural(n, "group")+"; that becomes a problem after 15 s"))
		return err
	}
	return clusterops.PrintProblems(w, admin.ProblemList{Problems: st.Problems, Omitted: st.ProblemsOmitted}, style)
}

func leaderlessGroups(st *admin.ClusterStatus) (n int) {
	for i := range st.Groups {
		if st.Groups[i].Leader == "" {
			n++
		}
	}
	return n
}

func brokerTable(st *admin.ClusterStatus, style term.Style) *term.Table {
	t := term.NewTable("BROKER", "STATE", "?ZONE", ">LEADS", ">REPLICAS", ">SHARDS", "VOTER", "IN-SYNC", "CAN-STOP", "CLIENT", "PEER", "?VERSION", "?REASON")
	for i := range st.Brokers {
		b := &st.Brokers[i]
		reason := b.Trouble
		if reason == "" {
			reason = strings.Join(slices.Concat(b.DrainBlocked, b.Because), "; ")
		}
		t.Row(b.Node, term.Painted(brokerState(b, st.Problems, style)), b.Zone, b.Leads, b.Replicas, b.Shards, term.YesNo(b.Voter),
			term.Painted(colouredYesNo(style, b.InSync)), term.Painted(colouredYesNo(style, b.CanStop)),
			b.Client, b.Peer, b.Version, reason)
	}
	return t
}

func brokerState(b *admin.ClusterBroker, problems []admin.Problem, style term.Style) string {
	switch state := problemState(b.Node, problems, style); {
	case !b.Up:
		return style.Bad("down")
	case b.Draining && b.Holds():
		return style.Warn("draining")
	case b.Draining:
		return style.Warn("drained")
	case state != "":
		return state
	case b.Cordoned:
		return style.Warn("cordoned")
	}
	return style.Good("up")
}

func colouredYesNo(style term.Style, b bool) string {
	if b {
		return style.Good("yes")
	}
	return style.Warn("no")
}

func groupTable(st *admin.ClusterStatus, style term.Style) *term.Table {
	t := term.NewTable(">GROUP", "LEADER", ">TERM", "MEMBERS", ">LAG", "?NEXT")
	for i := range st.Groups {
		g := &st.Groups[i]
		leader := g.Leader
		leader = cmp.Or(leader, style.Bad("none"))
		var members, states []string
		behind := uint64(0)
		for _, m := range g.Members {
			name := m.Node
			switch {
			case !m.Up:
				name = style.Bad(name + "!")
			case !m.Voter:
				name = style.Warn(name + "+")
			}
			members = append(members, name)
			behind = max(behind, m.Lag)
			if m.State != "" {
				states = append(states, m.Node+": "+m.State)
			}
		}
		if g.Pending {
			states = append(states, "waiting for "+strings.Join(g.Target, ", ")+" to start the group")
		}
		if g.Next != "" {
			states = append([]string{g.Next}, states...)
		}
		t.Row(g.Group, term.Painted(leader), g.Term, term.Painted(strings.Join(members, " ")), behind, strings.Join(states, "; "))
	}
	return t
}

func moveTable(st *admin.ClusterStatus, style term.Style) *term.Table {
	t := term.NewTable("MOVING", ">SHARD", "FROM", "TO", "?PROBLEM")
	for _, m := range st.Moves {
		t.Row(m.CatalogName().Display(), m.Shard, m.From, m.To, term.Painted(style.Bad(usertext.Escape(m.Problem))))
	}
	return t
}

func usageTable(st *admin.ClusterStatus) *term.Table {
	size := func(n int64) string { return term.Bytes(uint64(max(n, 0))) }
	t := term.NewTable("USAGE", ">IN", ">OUT", ">STORED", "?DISK-FREE")
	for i := range st.Brokers {
		if u := st.Brokers[i].Usage; u != nil {
			disk := ""
			if u.DiskTotal > 0 {
				disk = size(u.DiskFree) + " of " + size(u.DiskTotal)
			}
			t.Row(st.Brokers[i].Node, size(u.IngressRate)+"/s", size(u.EgressRate)+"/s", size(u.StoredBytes), disk)
		}
	}
	return t
}

func pinTable(pins []clusterops.Pin) *term.Table {
	t := term.NewTable("PINNED", "TO")
	for _, p := range pins {
		t.Row(p.String(), p.Node)
	}
	return t
}
