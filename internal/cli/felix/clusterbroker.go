package felix

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/text/term"
)

func (a *app) clusterDrain() *cobra.Command {
	cmd := &cobra.Command{
		Use: "drain BROKER", Short: "Move all leaders, replicas and shards off a broker",
		Long: `Move all leaders, replicas and unreplicated shards off a broker, and wait until it is empty. Progress is printed to
standard error. The broker receives no new assignments until you undrain it.

Memory shards lose their records when they move. If the broker has any, the command warns first, and asks for
confirmation if standard input is a terminal. A drain removes the pins on the broker.

Ctrl-C stops waiting but does not cancel the drain. To cancel it, run 'felix cluster undrain'.`,
		Example: "  felix cluster drain felix-3\n  felix cluster drain felix-3 --timeout 10m -o json",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	a.addConnectionFlags(cmd)
	a.completeBrokers(cmd)
	wait, output := newClusterWait(cmd), outputFlag(cmd)
	yes := cmd.Flags().Bool("yes", false, "do not ask before discarding the records of Memory shards")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		node := args[0]
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			if err := a.confirmDrain(ctx, q, node, *yes); err != nil {
				return err
			}
			if err := q.send(ctx, "drain "+node, clusterops.Drain(node)); err != nil {
				return err
			}
			if wait.noWait {
				return a.printResult(output.value, map[string]any{"node": node, "draining": true}, "draining "+node)
			}
			st, err := a.awaitClusterOperation(ctx, q, wait, "drain "+node, drainProgress(node))
			if err != nil {
				return err
			}
			return a.printResult(output.value, clusterops.FindBroker(&st, node), "drained "+node)
		})
	}
	return cmd
}

// confirmDrain warns if a drain discards records. On a terminal, it then asks for confirmation unless yes is set.
func (a *app) confirmDrain(ctx context.Context, q adminClient, node string, yes bool) error {
	st, err := q.clusterStatus(ctx)
	if err != nil {
		return fmt.Errorf("drain %s: %w", node, err)
	}
	clusterops.Warn(a.env.Stderr, clusterops.ReplicationWarning(&st, node))
	discards := clusterops.Warn(a.env.Stderr, clusterops.DrainWarning(clusterops.FindBroker(&st, node)))
	if !discards || yes || !term.IsTerminal(a.env.Stdin) {
		return nil
	}
	return a.confirm(ctx)
}

// confirm asks whether to continue, and returns an error unless the user agrees.
func (a *app) confirm(ctx context.Context) error {
	answer, err := a.prompt(ctx, "Continue? [y/N] ")
	if err == nil && !clusterops.IsYes(answer) {
		return usagef("not confirmed; nothing was changed")
	}
	return err
}

// drainProgress reports the replicas, leaderships and shards that remain on a broker.
func drainProgress(node string) progressFunc {
	return func(st admin.ClusterStatus) (string, bool) {
		line, omitted, done := clusterops.DrainProgress(&st, node)
		if omitted > 0 {
			line += fmt.Sprintf("; and %d more", omitted)
		}
		return line, done
	}
}

func (a *app) clusterUndrain() *cobra.Command {
	cmd := &cobra.Command{
		Use: "undrain BROKER", Short: "Return a draining or drained broker to service",
		Example: "  felix cluster undrain felix-3",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	a.addConnectionFlags(cmd)
	a.completeBrokers(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		node := args[0]
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			if err := q.send(ctx, "undrain "+node, clusterops.Undrain(node)); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.env.Stdout, "undrained %s\n", node)
			return err
		})
	}
	return cmd
}

func (a *app) clusterRemove() *cobra.Command {
	cmd := &cobra.Command{
		Use: "remove BROKER", Aliases: []string{"rm"}, Short: "Remove a broker from the cluster permanently",
		Long: `Remove a broker from the cluster permanently. Drain it first. Removal fails if the broker still has replicas or
shards, or if the metadata group would lose its quorum. A removed broker shuts down. It can rejoin with an empty data
directory.

You can also drain and remove a broker that has failed permanently. Its unreplicated shards cannot be migrated, so
use --force to abandon their records. If its disk still works, start the broker instead and let the drain finish.`,
		Example: "  felix cluster remove felix-3\n  felix cluster remove felix-3 --force          # its disk is lost",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	a.addConnectionFlags(cmd)
	a.completeBrokers(cmd)
	force := cmd.Flags().Bool("force", false, "discard the records in the broker's unreplicated shards")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		node := args[0]
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			if err := q.change(ctx, "remove "+node, func(ctx context.Context, id string) error { return q.RemoveBroker(ctx, node, *force, id) }); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.env.Stdout, "removed %s\n", node)
			return err
		})
	}
	return cmd
}
