package kubectl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/kubectl/decide"
	"felix.dev/felix/internal/cli/kubectl/show"
	"felix.dev/felix/internal/cli/steering"
)

type rebalanceOptions struct {
	waitOptions

	dryRun, status, cancel bool
	auto                   string
	output                 *string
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
	f.BoolVar(&o.dryRun, "dry-run", false, "show the moves that a rebalance would make, and change nothing")
	f.BoolVar(&o.status, "status", false, "show the moves that are running or scheduled, and change nothing")
	f.BoolVar(&o.cancel, "cancel", false, "cancel the running rebalance, whether requested or automatic")
	f.StringVar(&o.auto, "auto", "", "turn automatic rebalancing on or off")
	o.addFlags(cmd, "the rebalance")
	a.registerBrokerCompletion(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch modes := []bool{o.dryRun, o.status, o.cancel, o.auto != ""}; {
		case len(slices.DeleteFunc(modes, func(set bool) bool { return !set })) > 1:
			return usagef("use only one of --dry-run, --status, --cancel and --auto")
		case o.auto != "" && o.auto != "on" && o.auto != "off":
			return usagef("invalid --auto %q: must be on or off", o.auto)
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
	fetch := func(ctx context.Context, c *admin.Client) (err error) {
		plan, err = c.Rebalance(ctx, o.dryRun)
		return err
	}
	if o.dryRun || o.status {
		if err := v.clients.tryEach(ctx, fetch); err != nil {
			return fmt.Errorf("plan a rebalance: %w", err)
		}
		return a.printRebalance(*o.output, &plan)
	}
	if want := v.broker.Spec.AutoRebalance; o.auto != "" && want != nil && *want != (o.auto == "on") {
		fmt.Fprintf(a.env.Stderr, "warning: the operator will revert this change, because spec.autoRebalance of FelixBroker %s is %t; change or remove that field\n", v.broker.Name, *want)
	}
	var state *admin.Rebalancing
	note := ""
	err := v.clients.tryEach(ctx, func(ctx context.Context, c *admin.Client) error {
		if o.cancel {
			note = steering.CancelNote(ctx, c)
		}
		if err := o.request(ctx, c); err != nil {
			return err
		}
		st, err := c.ClusterStatus(ctx) // only this broker is certain to know of the change
		state = cmp.Or(st.Rebalancing, v.cluster.Rebalancing)
		return err
	})
	switch {
	case err != nil:
		return fmt.Errorf("rebalance: %w", err)
	case o.cancel || o.auto != "" || o.noWait:
		return a.printResult(*o.output, state, note+steering.State(state))
	}
	err = a.pollBrokers(ctx, v, &o.waitOptions, "the rebalance", fetch, func() (string, bool) { return show.RebalanceText.Progress(&plan) })
	if err != nil {
		return partialErrorf(err, "the rebalance continues in the background; to cancel it, run 'kubectl felix rebalance %s --cancel'", v.broker.Name)
	}
	if err := a.printRebalance(*o.output, &plan); err != nil {
		return err
	}
	return steering.Outcome(&plan)
}

// request sends the change that the flags select.
func (o *rebalanceOptions) request(ctx context.Context, c *admin.Client) error {
	switch {
	case o.cancel:
		return c.CancelRebalance(ctx, "")
	case o.auto != "":
		return c.SetCluster(ctx, admin.ClusterChange{AutoRebalance: new(o.auto == "on")}, "")
	}
	return c.StartRebalance(ctx, "")
}

// pollBrokers calls fetch and then progress until the operation is done. It keeps polling after an error that may be
// transient, because the operation continues while brokers are unreachable.
func (a *app) pollBrokers(
	ctx context.Context, v *clusterView, w *waitOptions, operation string, fetch func(context.Context, *admin.Client) error, progress func() (string, bool),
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

// fetchStatus returns a callback for pollBrokers that stores the cluster's status in v. It rejects a status that is
// older than the given index of the catalog.
func (v *clusterView) fetchStatus(index uint64) func(context.Context, *admin.Client) error {
	return func(ctx context.Context, c *admin.Client) error {
		st, err := c.ClusterStatus(ctx)
		switch {
		case err != nil:
			return err
		case st.Index < index:
			return &admin.Error{Code: admin.CodeNoLeader, Retry: admin.RetryAfter, Message: "broker " + st.Asked + " has not applied the change yet"}
		}
		v.cluster = &st
		return nil
	}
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
			err := v.clients.tryEach(ctx, func(ctx context.Context, c *admin.Client) error {
				return c.SetCluster(ctx, admin.ClusterChange{Groups: *total}, "")
			})
			if err == nil && !w.noWait {
				err = a.pollBrokers(ctx, v, w, "the start of the groups", v.fetchStatus(0), func() (string, bool) { return steering.GroupsProgress(v.cluster, *total) })
			}
			if err != nil {
				return fmt.Errorf("add groups: %w", err)
			}
			return a.printResult(*output, map[string]any{"groups": *total}, fmt.Sprintf("the cluster has %d groups", *total))
		})
	}
	return cmd
}
