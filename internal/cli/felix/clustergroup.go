package felix

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/text/term"
)

func (a *app) clusterMove() *cobra.Command {
	cmd := &cobra.Command{
		Use: "move GROUP", Short: "Move a Raft group's replica to another broker",
		Long: `Move a Raft group's replica to another broker, and wait for the move to complete. The new replica joins as a learner
and becomes a voter before the old replica is removed. To keep the brokers balanced, the cluster may move another
group's replica in the opposite direction.`,
		Example: "  felix cluster move 4 --from felix-2 --to felix-5",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	a.addConnectionFlags(cmd)
	from := cmd.Flags().String("from", "", "source broker (required)")
	to := cmd.Flags().String("to", "", "destination broker (required)")
	for _, flag := range []string{"from", "to"} {
		_ = cmd.RegisterFlagCompletionFunc(flag, func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
			return a.brokerNames(cmd), cobra.ShellCompDirectiveNoFileComp
		}) // registration fails only for a flag that does not exist
	}
	wait := newClusterWait(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id, err := parseGroup(args[0])
		switch {
		case err != nil:
			return err
		case *from == "" || *to == "" || *from == *to:
			return usagef("--from and --to are required and must name different brokers")
		}
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			operation := fmt.Sprintf("move group %d from %s to %s", id, *from, *to)
			err := q.change(ctx, operation, func(ctx context.Context, request string) error { return q.MoveReplica(ctx, id, *from, *to, request) })
			if err != nil {
				return err
			}
			if wait.noWait {
				_, err = fmt.Fprintf(a.env.Stdout, "moving group %d to %s\n", id, *to)
				return err
			}
			if _, err = a.awaitClusterOperation(ctx, q, wait, operation, moveProgress(id, *from, *to)); err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.env.Stdout, "moved group %d from %s to %s\n", id, *from, *to)
			return err
		})
	}
	return cmd
}

func moveProgress(id uint32, from, to string) progressFunc {
	return func(st admin.ClusterStatus) (string, bool) {
		g := clusterops.FindGroup(&st, id)
		if g == nil {
			return fmt.Sprintf("group %d not found", id), false
		}
		line := fmt.Sprintf("group %d: waiting for %s to join", id, to)
		promoted := false
		for _, m := range g.Members {
			if m.Node != to {
				continue
			}
			if promoted = m.Voter; promoted {
				line = fmt.Sprintf("group %d: %s is a voter, waiting for %s to leave", id, to, from)
			} else {
				line = fmt.Sprintf("group %d: %s is catching up, %d entries behind", id, to, m.Lag)
			}
		}
		// While a learner catches up, the group's next step only repeats its lag.
		catchingUp := slices.ContainsFunc(g.Members, func(m admin.ClusterMember) bool { return !m.Voter && m.Up && !m.CaughtUp })
		if g.Next != "" && !catchingUp {
			line += "; " + g.Next
		}
		return line, promoted && !clusterops.HasMember(g, from)
	}
}

func (a *app) clusterTransfer() *cobra.Command {
	cmd := &cobra.Command{
		Use: "transfer GROUP [BROKER]", Short: "Transfer leadership of a Raft group",
		Long: `Transfer leadership of a Raft group to BROKER, which must be an in-sync voter. The leader is pinned there until you
run 'felix cluster unpin GROUP' or drain BROKER. Until an upgrade is finalized, the command warns that it cannot pin.

Without BROKER, the group returns to its preferred leader and its pin does not change.`,
		Example: "  felix cluster transfer 4 felix-1\n  felix cluster transfer 4",
		Args:    checkArgs(cobra.RangeArgs(1, 2)),
	}
	a.addConnectionFlags(cmd)
	noPin := cmd.Flags().Bool("no-pin", false, "let the cluster return the group to its preferred leader shortly")
	output := outputFlag(cmd)
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) != 1 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return a.brokerNames(cmd), cobra.ShellCompDirectiveNoFileComp
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id, err := parseGroup(args[0])
		if err != nil {
			return err
		}
		to, target := "", "its preferred leader"
		if len(args) > 1 {
			to, target = args[1], args[1]
		}
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			operation := fmt.Sprintf("transfer group %d to %s", id, target)
			pin, pinned := to != "" && !*noPin, false
			request := clusterops.Transfer(id, to)
			if pin {
				request = clusterops.TransferAndPin(id, to, &pinned)
			}
			switch err := q.send(ctx, operation, request); {
			case err != nil:
				return err
			case pinned:
				fmt.Fprintf(a.env.Stderr, "the leader is pinned until you run 'felix cluster unpin %d'\n", id)
			case pin:
				fmt.Fprintln(a.env.Stderr, clusterops.Temporary)
			}
			result := clusterops.Pin{Group: id, Node: to}.Fields()
			result["pinned"] = pinned
			return a.printResult(output.value, result, fmt.Sprintf("group %d is led by %s", id, target))
		})
	}
	return cmd
}

func (a *app) clusterBalance() *cobra.Command {
	cmd := &cobra.Command{
		Use: "balance", Short: "Transfer each Raft group to its preferred leader",
		Long: `Transfer each Raft group to its preferred leader now, if that broker is up and in sync. The cluster also rebalances
leaders automatically, at a slower pace.`,
		Example: "  felix cluster balance",
		Args:    checkArgs(cobra.NoArgs),
	}
	a.addConnectionFlags(cmd)
	wait := newClusterWait(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			if err := q.change(ctx, "balance", q.BalanceLeaders); err != nil {
				return err
			}
			if wait.noWait {
				_, err := fmt.Fprintln(a.env.Stdout, "balancing")
				return err
			}
			st, err := a.awaitClusterOperation(ctx, q, wait, "balance", balanceProgress)
			if err != nil {
				return err
			}
			var parts []string
			for _, b := range st.Brokers {
				parts = append(parts, fmt.Sprintf("%s leads %d", b.Node, b.Leads))
			}
			_, err = fmt.Fprintf(a.env.Stdout, "balanced: %s\n", strings.Join(parts, ", "))
			return err
		})
	}
	return cmd
}

// balanceProgress counts the groups whose leader differs from the broker that preferredLeader returns.
func balanceProgress(st admin.ClusterStatus) (string, bool) {
	n := 0
	for i := range st.Groups {
		if g := &st.Groups[i]; g.Leader != preferredLeader(&st, g) {
			n++
		}
	}
	return fmt.Sprintf("%s waiting for a leadership transfer", term.Plural(n, "group")), n == 0
}

// preferredLeader returns the first of a group's target brokers that can lead it now, or else its current leader.
func preferredLeader(st *admin.ClusterStatus, g *admin.ClusterGroup) string {
	for _, node := range g.Target {
		if b := clusterops.FindBroker(st, node); b != nil && !b.Draining && clusterops.CanLead(g, node) {
			return node
		}
	}
	return g.Leader
}
