package felix

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/mirror"
	"felix.dev/felix/internal/text/usertext"
)

// procedure is a method of mirror.Runbook.
type procedure func(mirror.Runbook, context.Context) error

// runProcedure connects a procedure to the terminal. If it is interrupted, the error tells how to continue.
func (a *app) runProcedure(ctx context.Context, m *mirrorSession, yes bool, run procedure) error {
	if a.env.holdSIGPIPE != nil { // Ctrl-C also ends a reader such as tee, and a notice must not then end an undo
		defer a.env.holdSIGPIPE()()
	}
	var confirmErr error
	err := run(mirror.Runbook{
		Mirror: &m.Mirror,
		Confirm: func(ctx context.Context, names []admin.Name, plans []mirror.Plan, warning string) error {
			confirmErr = a.confirmPlans(ctx, names, plans, warning, yes)
			return confirmErr
		},
		Done: func(name admin.Name, result string) {
			fmt.Fprintln(a.env.Stdout, usertext.Escape(name.String()), result)
		},
	}, ctx)
	if err == nil || ctx.Err() == nil || confirmErr != nil {
		return err
	}
	return interruptedProcedure(err)
}

func interruptedProcedure(err error) error {
	if e, ok := errors.AsType[*mirror.SwitchError](err); ok {
		return &interruptedError{"interrupted; " + e.Outcome}
	}
	return &interruptedError{"interrupted; repeat the command to complete it, and check 'felix mirror status'"}
}

// withProcedure makes cmd run a procedure that needs both clusters and may ask for confirmation.
func (a *app) withProcedure(cmd *cobra.Command, run procedure) *cobra.Command {
	yes := cmd.Flags().BoolP("yes", "y", false, "do not ask for confirmation")
	return a.withMirror(cmd, func(ctx context.Context, m *mirrorSession) error {
		if err := m.loadSource(); err != nil {
			return err
		}
		return a.runProcedure(ctx, m, *yes, run)
	})
}

func checkStreamsOrAll(streams []string, all bool) error {
	if all == (len(streams) > 0) {
		return usagef("specify either streams or --all")
	}
	return nil
}

func (a *app) mirrorPromoteCommand() *cobra.Command {
	var all, force, keepSource, yes bool
	cmd := &cobra.Command{
		Use:   "promote [STREAM...]",
		Short: "Make standby streams writable",
		Long: `Check the streams, make each source a standby, copy its remaining records and state, and open the target for writes.
Durable and Quorum streams lose nothing. The records of Memory and Postgres streams are not copied, so the command asks
first. It refuses a standby whose disk is full. If it fails or is interrupted, it makes the source writable again, or
prints the command that makes one cluster writable. To switch back, run it with the clusters exchanged.

` + mirror.ForceWarning + ` The source becomes read-only if it responds.
Otherwise a running mirror makes it read-only when it returns.`,
		Example: "  felix mirror promote orders --source east.yaml\n  felix mirror promote --all --force",
		Args: func(_ *cobra.Command, args []string) error {
			if err := checkStreamsOrAll(args, all); err != nil || force || !keepSource {
				return err
			}
			return usagef("--keep-source requires --force")
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "promote every standby that your token can see")
	cmd.Flags().BoolVar(&force, "force", false, "promote without the source")
	cmd.Flags().BoolVar(&keepSource, "keep-source", false, "with --force, leave the source writable; 'felix mirror drill start' also checks first")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return a.withMirror(cmd, func(ctx context.Context, m *mirrorSession) error {
		if m.sourceFile == "" && !force {
			return usagef("specify --source, or --force if the source is lost")
		}
		if err := m.loadSource(); err != nil && !force {
			return err
		}
		if m.KeepSource = keepSource; force {
			return a.runProcedure(ctx, m, yes, mirror.Runbook.Force)
		}
		return a.runProcedure(ctx, m, yes, mirror.Runbook.Switch)
	})
}

func (a *app) mirrorAbortCommand() *cobra.Command {
	return a.withProcedure(&cobra.Command{
		Use:   "abort [STREAM...]",
		Short: "Undo an interrupted planned switch",
		Long: `Make the source writable again after 'felix mirror promote' was interrupted. Nothing is lost, and the target remains its
standby. Pass the same clusters as to that command. Without names, abort every incomplete switch.`,
		Example: "  felix mirror abort --source east.yaml",
	}, mirror.Runbook.Abort)
}

func (a *app) mirrorDrillCommand() *cobra.Command {
	cmd := newParentCommand("drill", "Practise a failover while the source stays in production",
		`Make standbys writable, so that you can try applications against them, and then discard what they wrote. The source
accepts writes throughout, but is not copied during the drill. Without names, both commands select every stream.`,
		"  felix mirror drill start --source east.yaml\n  felix mirror drill end --source east.yaml")
	cmd.AddCommand(a.withProcedure(&cobra.Command{
		Use:     "start [STREAM...]",
		Short:   "Make standbys writable for a drill",
		Long:    "Promote standbys as a failover would, but leave the source writable. Stopped standbys and Postgres streams are omitted.",
		Example: "  felix mirror drill start --source east.yaml",
	}, mirror.Runbook.StartDrill), a.withProcedure(&cobra.Command{
		Use:     "end [STREAM...]",
		Short:   "Discard the drill's streams and copy them again",
		Long:    "Replace the streams of a drill with empty standbys, which 'felix mirror run' fills.",
		Example: "  felix mirror drill end --source east.yaml",
	}, mirror.Runbook.EndDrill))
	return cmd
}

func (a *app) mirrorResyncCommand() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "resync [STREAM...]",
		Short: "Replace streams with empty standbys",
		Long: `Delete the target's streams and create empty standbys, which 'felix mirror run' fills. Use it for a stopped standby,
or for the former source after a forced promotion. 'felix mirror export' prints the records that this destroys.`,
		Example: "  felix mirror resync orders --source west.yaml\n  felix mirror resync --all --source west.yaml",
		Args:    func(_ *cobra.Command, args []string) error { return checkStreamsOrAll(args, all) },
	}
	cmd.Flags().BoolVar(&all, "all", false, "replace every stopped standby, and every stream that a failover has replaced")
	return a.withProcedure(cmd, mirror.Runbook.Resync)
}

// confirmPlans prints what the plans lose, if anything, and asks for confirmation unless yes is set.
func (a *app) confirmPlans(ctx context.Context, names []admin.Name, plans []mirror.Plan, warning string, yes bool) error {
	var preview strings.Builder
	for i, plan := range plans {
		if len(plan.Effects) > 0 {
			fmt.Fprintf(&preview, "%s:\n", usertext.Escape(names[i].String()))
		}
		for _, effect := range plan.Effects {
			fmt.Fprintf(&preview, "  - %s\n", usertext.Escape(effect))
		}
	}
	if preview.Len() == 0 {
		return nil
	}
	if fmt.Fprintln(a.env.Stderr, preview.String()+warning); yes {
		return nil
	}
	return a.confirm(ctx)
}
