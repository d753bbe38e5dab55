package kubectl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/cli/kubectl/decide"
	"felix.dev/felix/internal/cli/kubectl/show"
)

type rebalanceOptions struct {
	waitOptions
	clusterops.Rebalance

	output *string
}

func (a *app) rebalanceCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rebalance [NAME]", Short: "Even out traffic and storage across brokers",
		Long: `Move Durable shards, group replicas and leaders to even out traffic and storage, and wait until no
move is left. Pinned shards and leaders and Memory shards stay where they are. The command fails if
the rebalance is cancelled or leaves blocked moves.

The cluster also rebalances automatically, unless you turn that off with --auto off. If the
FelixBroker sets spec.autoRebalance, the operator reverts any other value that --auto sets.

Ctrl-C stops waiting but does not cancel the rebalance. --cancel abandons its copies and
pauses automatic rebalancing for an hour.`,
		Example: "  kubectl felix rebalance --dry-run\n  kubectl felix rebalance\n  kubectl felix rebalance --cancel\n  kubectl felix rebalance --auto off",
		Args:    argCount(0, 1),
	}
	o := &rebalanceOptions{output: outputFlag(cmd, "json", "yaml")}
	f := cmd.Flags()
	o.AddModeFlags(f)
	f.StringVar(&o.Auto, "auto", "", "turn automatic rebalancing on or off")
	o.addFlags(cmd, "the rebalance")
	a.registerBrokerCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := o.Validate(); err != nil {
			return usagef("%v", err)
		}
		return a.withPlacement(cmd.Context(), strings.Join(args, ""), func(ctx context.Context, v *clusterView) error { return a.rebalance(ctx, v, o) })
	}
	return cmd
}

// addFlags registers --timeout and --no-wait.
func (w *waitOptions) addFlags(cmd *cobra.Command, operation string) {
	cmd.Flags().DurationVar(&w.timeout, "timeout", 0, "maximum time to wait for "+operation+"; 0 means no limit")
	cmd.Flags().BoolVar(&w.noWait, "no-wait", false, "return without waiting for "+operation)
}

// withPlacement is like withCluster, but fails if the brokers' release cannot be steered.
func (a *app) withPlacement(ctx context.Context, name string, do func(context.Context, *clusterView) error) error {
	return a.withCluster(ctx, name, func(ctx context.Context, v *clusterView) error {
		if v.cluster.Rebalancing == nil {
			return &decide.Refusal{Reason: "broker " + v.cluster.Asked + " runs a release without rebalancing", Remedy: "upgrade spec.image and wait for the rollout"}
		}
		return do(ctx, v)
	})
}

func (a *app) rebalance(ctx context.Context, v *clusterView, o *rebalanceOptions) error {
	var plan admin.Rebalance
	fetch := o.Plan(&plan)
	if o.DryRun || o.Status {
		if err := v.clients.tryEach(ctx, fetch); err != nil {
			return fmt.Errorf("plan a rebalance: %w", err)
		}
		return a.printRebalance(*o.output, &plan)
	}
	if want := v.broker.Spec.AutoRebalance; o.Auto != "" && want != nil && *want != (o.Auto == "on") {
		fmt.Fprintf(a.env.Stderr, "warning: the operator will revert this change, because spec.autoRebalance of FelixBroker %s is %t; change or remove that field\n", v.broker.Name, *want)
	}
	var st admin.ClusterStatus
	err := v.clients.tryEach(ctx, o.Request().Then(clusterops.Refresh(&st)))
	switch {
	case err != nil:
		return fmt.Errorf("rebalance: %w", err)
	case o.Cancel || o.Auto != "" || o.noWait:
		state := cmp.Or(st.Rebalancing, v.cluster.Rebalancing)
		return a.printResult(*o.output, state, o.Note+clusterops.State(state))
	}
	err = a.pollBrokers(ctx, v, &o.waitOptions, "the rebalance", fetch, func() (string, bool) { return clusterops.RebalanceProgress(&plan) })
	if err != nil {
		return partialErrorf(err, "the rebalance continues in the background; to cancel it, run 'kubectl felix rebalance %s --cancel'", v.broker.Name)
	}
	if err := a.printRebalance(*o.output, &plan); err != nil {
		return err
	}
	return clusterops.Outcome(&plan)
}

// pollBrokers calls fetch and then progress until the operation is done. It keeps polling after an error that may be
// transient, because the operation continues while brokers are unreachable.
func (a *app) pollBrokers(
	ctx context.Context, v *clusterView, w *waitOptions, operation string, fetch clusterops.Request, progress func() (string, bool),
) error {
	return a.poll(ctx, w, operation, func(ctx context.Context) (string, bool, error) {
		err := v.clients.tryEach(ctx, fetch)
		switch e, refused := errors.AsType[*admin.Error](err); {
		case err == nil:
			line, done := progress()
			return line, done, nil
		case remedyOf(err) != "", refused && e.Retry == admin.RetryFatal:
			return "", false, err
		}
		return oneLine(err), false, nil
	})
}

func (a *app) printRebalance(format string, r *admin.Rebalance) error {
	if format != "" {
		return a.printEncoded(format, r)
	}
	show.Rebalance(a.env.Stdout, r)
	return nil
}

// printResult prints value as JSON or YAML, or text if the format is empty.
func (a *app) printResult(format string, value any, text string) error {
	if format != "" {
		return a.printEncoded(format, value)
	}
	_, err := fmt.Fprintln(a.env.Stdout, text)
	return err
}

func (a *app) addGroupsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "add-groups [NAME]", Short: "Add Raft groups to the cluster",
		Long: `Raise the number of Raft groups that store Quorum shards, and wait until the new groups are
replicated. Each group has one leader, so the group count limits how many brokers can lead.

New shards go to the least loaded groups. Existing shards stay in their groups. Groups cannot be removed.`,
		Example: "  kubectl felix add-groups --total 32",
		Args:    argCount(0, 1),
	}
	total := cmd.Flags().Uint32("total", 0, "number of groups that the cluster should have, at most 256 (required)")
	w, output := &waitOptions{}, outputFlag(cmd, "json", "yaml")
	w.addFlags(cmd, "the groups")
	a.registerBrokerCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *total == 0 {
			return usagef("--total is required")
		}
		return a.withPlacement(cmd.Context(), strings.Join(args, ""), func(ctx context.Context, v *clusterView) error {
			err := v.clients.tryEach(ctx, clusterops.AddGroups(*total))
			if err == nil && !w.noWait {
				err = a.pollBrokers(ctx, v, w, "the start of the groups", clusterops.Refresh(v.cluster), func() (string, bool) { return clusterops.GroupsProgress(v.cluster, *total) })
			}
			if err != nil {
				return fmt.Errorf("add groups: %w", err)
			}
			return a.printResult(*output, map[string]any{"groups": *total}, fmt.Sprintf("the cluster has %d groups", *total))
		})
	}
	return cmd
}
