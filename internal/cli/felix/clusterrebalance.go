package felix

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/text/term"
)

func (a *app) clusterRebalance() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rebalance", Short: "Even out traffic and storage across brokers",
		Long: `Move Durable shards, group replicas and leaders to even out traffic and storage, and wait until no move is left.
Progress is printed to standard error. Pinned shards and leaders and Memory shards stay where they are. The command
fails if the rebalance is cancelled or leaves blocked moves.

The cluster also rebalances automatically, unless you turn that off with --auto off.

Ctrl-C stops waiting but does not cancel the rebalance. --cancel abandons its copies and pauses automatic
rebalancing for an hour.`,
		Example: `  felix cluster rebalance --dry-run   # show the moves and their sizes
  felix cluster rebalance
  felix cluster rebalance --status
  felix cluster rebalance --cancel
  felix cluster rebalance --auto off`,
		Args: checkArgs(cobra.NoArgs),
	}
	a.addConnectionFlags(cmd)
	var r clusterops.Rebalance
	r.AddModeFlags(cmd.Flags())
	auto := enumFlag{allowed: []string{"on", "off"}}
	auto.register(cmd, "auto", "", "turn automatic rebalancing on or off")
	wait, output := newClusterWait(cmd), outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		r.Auto = auto.value
		if err := r.Validate(); err != nil {
			return &usageError{err}
		}
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			switch {
			case r.DryRun, r.Status:
				var plan admin.Rebalance
				if err := q.send(ctx, "plan a rebalance", r.Plan(&plan)); err != nil {
					return err
				}
				return a.showRebalance(&plan, output.value)
			case r.Cancel:
				return a.changeRebalancing(ctx, q, &r, "cancel the rebalance", output.value)
			case r.Auto != "":
				return a.changeRebalancing(ctx, q, &r, "turn automatic rebalancing "+r.Auto, output.value)
			case wait.noWait:
				return a.changeRebalancing(ctx, q, &r, "rebalance", output.value)
			}
			return a.rebalance(ctx, q, &r, wait, output.value)
		})
	}
	return cmd
}

// changeRebalancing makes a change and prints the resulting state of rebalancing.
func (a *app) changeRebalancing(ctx context.Context, q adminClient, r *clusterops.Rebalance, operation, format string) error {
	if err := q.send(ctx, operation, r.Request()); err != nil {
		return err
	}
	st, err := q.clusterStatus(ctx)
	if err != nil || st.Rebalancing == nil {
		return err
	}
	return a.printResult(format, st.Rebalancing, r.Note+clusterops.State(st.Rebalancing))
}

func (a *app) rebalance(ctx context.Context, q adminClient, r *clusterops.Rebalance, w *clusterWait, format string) error {
	if err := q.send(ctx, "rebalance", r.Request()); err != nil {
		return err
	}
	plan, err := awaitOperation(ctx, a, w, "rebalance",
		func(ctx context.Context) (admin.Rebalance, error) { return q.Rebalance(ctx, false) },
		func(r admin.Rebalance) (string, bool) { return clusterops.RebalanceProgress(&r) })
	if err != nil {
		return err
	}
	if err := a.showRebalance(&plan, format); err != nil {
		return err
	}
	return clusterops.Outcome(&plan)
}

func (a *app) showRebalance(r *admin.Rebalance, format string) error {
	w := a.env.Stdout
	if format != "table" {
		return printAs(w, format, r, nil)
	}
	if len(r.Moves) > 0 {
		columns := clusterops.MoveColumns()
		columns[len(columns)-1] = "?" + columns[len(columns)-1]
		t := term.NewTable(columns...)
		for i := range r.Moves {
			t.Row(clusterops.MoveRow(&r.Moves[i])...)
		}
		fmt.Fprintln(w, t)
	}
	for _, line := range clusterops.Summary(r) {
		fmt.Fprintln(w, line)
	}
	return nil
}

func (a *app) clusterAddGroups() *cobra.Command {
	cmd := &cobra.Command{
		Use: "add-groups", Short: "Add Raft groups to the cluster",
		Long: `Raise the number of Raft groups that store Quorum shards, and wait until the new groups are replicated. Each group has
one leader, so the group count limits how many brokers can lead.

New shards go to the least loaded groups. Existing shards stay in their groups. Groups cannot be removed.`,
		Example: "  felix cluster add-groups --total 32",
		Args:    checkArgs(cobra.NoArgs),
	}
	a.addConnectionFlags(cmd)
	total := cmd.Flags().Uint32("total", 0, "number of groups that the cluster should have, at most 256 (required)")
	wait, output := newClusterWait(cmd), outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *total == 0 {
			return usagef("--total is required")
		}
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			err := q.send(ctx, "add groups", clusterops.AddGroups(*total))
			if err == nil && !wait.noWait {
				_, err = a.awaitClusterOperation(ctx, q, wait, "add groups", func(st admin.ClusterStatus) (string, bool) {
					return clusterops.GroupsProgress(&st, *total)
				})
			}
			if err != nil {
				return err
			}
			return a.printResult(output.value, map[string]any{"groups": *total}, "the cluster has "+term.Plural(int(*total), "group"))
		})
	}
	return cmd
}
