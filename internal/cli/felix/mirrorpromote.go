package felix

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/copy/mirror"
	"felix.dev/felix/internal/text/usertext"
)

const (
	forceWarning = `A forced promotion loses the records that were not copied, and all dead letters, message IDs and commit values.
Consumer groups repeat recent records. New offsets follow a gap.`
	plannedWarning = `Stop the publishers of these streams first, and let their subscribers or database replicas catch up.`
	resyncWarning  = `To save the records first, run 'felix backup create DIRECTORY' or 'felix sub STREAM --from earliest' in the target.`
)

func (a *app) mirrorPromoteCommand() *cobra.Command {
	var all, force, keepSource, yes bool
	cmd := &cobra.Command{
		Use:   "promote [STREAM...]",
		Short: "Make standby streams writable",
		Long: `Make the source a standby, copy its remaining records and state, and open the target for writes. Durable and Quorum
streams lose nothing. The records of Memory and Postgres streams are not copied, so the command asks first. If it is
interrupted, repeat it. To switch back, run it with the clusters exchanged.

` + forceWarning + ` The source becomes read-only if it responds.
Otherwise repeat the command when it returns.`,
		Example: "  felix mirror promote orders --source east.yaml\n  felix mirror promote --all --force",
		Args: func(_ *cobra.Command, args []string) error {
			if all == (len(args) > 0) {
				return usagef("specify either streams or --all")
			}
			if keepSource && !force {
				return usagef("--keep-source requires --force")
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "promote every standby that your token can see")
	cmd.Flags().BoolVar(&force, "force", false, "promote without the source")
	cmd.Flags().BoolVar(&keepSource, "keep-source", false, "with --force, leave the source writable, as in a drill")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return a.withMirror(cmd, func(ctx context.Context, m *mirrorSession) (err error) {
		if m.sourceFile == "" && !force {
			return usagef("specify --source, or --force if the source is lost")
		}
		if err := m.loadSource(); err != nil && !force {
			return err
		}
		if all {
			if m.Streams, err = m.Standbys(ctx); err != nil {
				return fmt.Errorf("list the standbys: %w", err)
			}
			if force && !keepSource {
				m.Streams = append(m.Streams, m.Unfenced(ctx)...)
			}
			if len(m.Streams) == 0 {
				a.notice("the target has no standby streams; nothing was changed")
				if force && !keepSource {
					return m.CheckSingleWriter(ctx)
				}
			}
		}
		if force {
			m.KeepSource = keepSource
			return a.promoteByForce(ctx, m, yes)
		}
		if err := a.promotePlanned(ctx, m, yes); err != nil || !all {
			return err
		}
		return m.CheckSwitched(ctx)
	})
}

// promotePlanned checks all streams before it switches any. It stops at the first failure, so that at most one stream
// rejects writes in both clusters.
func (a *app) promotePlanned(ctx context.Context, m *mirrorSession, yes bool) error {
	plans, err := m.PreviewPromote(ctx, m.Streams...)
	if err != nil {
		return err
	}
	if err := a.confirmPlans(ctx, m.Streams, plans, plannedWarning, yes); err != nil {
		return err
	}
	var failed error
	for i := 0; len(m.Streams) > 1 && i < len(m.Streams); i++ {
		err := m.Prepare(ctx, m.Streams[i])
		if failed = errors.Join(failed, err); adminretry.IsTransient(err) { // an outage would delay each further stream
			break
		}
	}
	if failed != nil {
		return fmt.Errorf("no new promotion was started: %w", failed)
	}
	for i, name := range m.Streams {
		if err := plans[i].Apply(ctx); err != nil {
			return err
		}
		fmt.Fprintf(a.env.Stdout, "%s accepts writes in this cluster, and the source is its standby\n", usertext.Escape(name.String()))
	}
	return nil
}

func (a *app) promoteByForce(ctx context.Context, m *mirrorSession, yes bool) error {
	plans, err := m.PreviewForce(ctx, m.Streams...)
	if err != nil {
		return err
	}
	if err := a.confirmPlans(ctx, m.Streams, plans, forceWarning, yes); err != nil {
		return err
	}
	errs := make([]error, len(plans))
	for _, delayed := range []bool{false, true} {
		for i, plan := range plans {
			if plan.Delayed != delayed {
				continue
			}
			if errs[i] = plan.Apply(ctx); errs[i] == nil {
				fmt.Fprintf(a.env.Stdout, "%s accepts writes in this cluster\n", usertext.Escape(m.Streams[i].String()))
			}
		}
	}
	// A slow source must not delay a promotion, and a failed promotion must leave its source writable.
	for i, name := range m.Streams {
		if errs[i] != nil || !plans[i].Fence {
			continue
		}
		if err := m.Fence(ctx, name); err != nil {
			errs[i] = fmt.Errorf("%s was promoted, but its source may still accept writes; repeat the command: %w", name, err)
		} else {
			fmt.Fprintf(a.env.Stdout, "%s is read-only in the source cluster\n", usertext.Escape(name.String()))
		}
	}
	return errors.Join(errs...)
}

func (a *app) mirrorResyncCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "resync STREAM",
		Short: "Replace a stream with an empty standby",
		Long: `Delete the target's stream and create an empty standby, which 'felix mirror run' fills. Use it for a stopped standby,
or for the former source after a forced promotion.`,
		Example: "  felix mirror resync orders --source west.yaml",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	yes := cmd.Flags().BoolP("yes", "y", false, "do not ask for confirmation")
	return a.withMirror(cmd, func(ctx context.Context, m *mirrorSession) error {
		if err := m.loadSource(); err != nil {
			return err
		}
		plan, err := m.PreviewResync(ctx, m.Streams[0])
		if err != nil {
			return err
		}
		if err := a.confirmPlans(ctx, m.Streams, []mirror.Plan{plan}, resyncWarning, *yes); err != nil {
			return err
		}
		if err := plan.Apply(ctx); err != nil {
			return err
		}
		_, err = fmt.Fprintf(a.env.Stdout, "%s is a new standby, which 'felix mirror run' fills\n", m.Streams[0])
		return err
	})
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
