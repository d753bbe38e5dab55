package felix

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/steering"
	"felix.dev/felix/internal/text/term"
)

var rebalanceText = steering.Text{Bytes: term.Bytes[uint64]}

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
	f := cmd.Flags()
	dryRun := f.Bool("dry-run", false, "show the moves that a rebalance would make, and change nothing")
	status := f.Bool("status", false, "show the moves that are running or scheduled, and change nothing")
	cancel := f.Bool("cancel", false, "cancel the running rebalance, whether requested or automatic")
	auto := enumFlag{allowed: []string{"on", "off"}}
	auto.register(cmd, "auto", "", "turn automatic rebalancing on or off")
	wait, output := newClusterWait(cmd), outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if countTrue(*dryRun, *status, *cancel, auto.value != "") > 1 {
			return usagef("use only one of --dry-run, --status, --cancel and --auto")
		}
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			switch {
			case *dryRun, *status:
				ctx, cancel := context.WithTimeout(ctx, adminTimeout)
				defer cancel()
				plan, err := q.Rebalance(ctx, *dryRun)
				if err != nil {
					return fmt.Errorf("plan a rebalance: %w", err)
				}
				return a.showRebalance(&plan, output.value)
			case *cancel:
				planCtx, cancel := context.WithTimeout(ctx, adminTimeout)
				defer cancel()
				return a.changeRebalancing(ctx, q, "cancel the rebalance", output.value, steering.CancelNote(planCtx, q.Client), q.CancelRebalance)
			case auto.value != "":
				return a.changeRebalancing(ctx, q, "turn automatic rebalancing "+auto.value, output.value, "", func(ctx context.Context, id string) error {
					return q.SetCluster(ctx, admin.ClusterChange{AutoRebalance: new(auto.value == "on")}, id)
				})
			case wait.noWait:
				return a.changeRebalancing(ctx, q, "rebalance", output.value, "", q.StartRebalance)
			}
			return a.rebalance(ctx, q, wait, output.value)
		})
	}
	return cmd
}

func countTrue(values ...bool) (n int) {
	for _, v := range values {
		if v {
			n++
		}
	}
	return n
}

// changeRebalancing makes a change and prints the resulting state of rebalancing. In text, the note precedes it.
func (a *app) changeRebalancing(ctx context.Context, q adminClient, operation, format, note string, change func(context.Context, string) error) error {
	if err := a.changeCluster(ctx, operation, change); err != nil {
		return err
	}
	st, err := q.clusterStatus(ctx)
	if err != nil || st.Rebalancing == nil {
		return err
	}
	return a.printResult(format, st.Rebalancing, note+steering.State(st.Rebalancing))
}

func (a *app) rebalance(ctx context.Context, q adminClient, w *clusterWait, format string) error {
	if err := a.changeCluster(ctx, "rebalance", q.StartRebalance); err != nil {
		return err
	}
	plan, err := awaitOperation(ctx, a, w, "rebalance",
		func(ctx context.Context) (admin.Rebalance, error) { return q.Rebalance(ctx, false) },
		func(r admin.Rebalance) (string, bool) { return rebalanceText.Progress(&r) })
	if err != nil {
		return err
	}
	if err := a.showRebalance(&plan, format); err != nil {
		return err
	}
	return steering.Outcome(&plan)
}

func (a *app) showRebalance(r *admin.Rebalance, format string) error {
	w := a.env.Stdout
	if format != "table" {
		return printAs(w, format, r, nil)
	}
	if len(r.Moves) > 0 {
		columns := steering.MoveColumns()
		columns[len(columns)-1] = "?" + columns[len(columns)-1]
		t := term.NewTable(columns...)
		for i := range r.Moves {
			t.Row(rebalanceText.MoveRow(&r.Moves[i])...)
		}
		fmt.Fprintln(w, t)
	}
	for _, line := range rebalanceText.Summary(r) {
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
			err := a.changeCluster(ctx, "add groups", func(ctx context.Context, id string) error {
				return q.SetCluster(ctx, admin.ClusterChange{Groups: *total}, id)
			})
			if err == nil && !wait.noWait {
				_, err = a.awaitClusterOperation(ctx, q, wait, "add groups", func(st admin.ClusterStatus) (string, bool) {
					return steering.GroupsProgress(&st, *total)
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
