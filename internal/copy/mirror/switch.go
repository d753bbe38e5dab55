package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/adminretry"
)

const (
	plannedWarning = `Stop the publishers of these streams first, and let their subscribers or database replicas catch up.`
	// switchWorkers limits the streams that a switch or an abort changes at once.
	switchWorkers = 4
)

// Switch is a planned promotion of several streams. Every stream completes a stage before any begins the next. No source
// is therefore demoted unless all streams pass the checks, and no group's position is copied before all records.
// After a failure or the end of ctx, it tries to undo its demotions, and returns a *SwitchError.
func (r Runbook) Switch(ctx context.Context) (err error) {
	names := r.Streams
	if len(names) == 0 {
		if names, err = r.Standbys(ctx); err != nil {
			return fmt.Errorf("list the standbys: %w", err)
		}
		if len(names) == 0 {
			adminretry.Noticef(ctx, "the target has no standby streams; nothing was changed")
		} else {
			r.announceLeftBehind(ctx)
		}
	}
	plans, err := r.PreviewPromote(ctx, names...)
	if err == nil {
		err = r.Confirm(ctx, names, plans, plannedWarning)
	}
	if err == nil {
		err = r.switchStreams(ctx, names)
	}
	if err != nil || len(r.Streams) > 0 {
		return err
	}
	return r.CheckSwitched(ctx)
}

// announceLeftBehind names what stays writable in the source after all standbys are promoted.
func (r Runbook) announceLeftBehind(ctx context.Context) {
	c := catalogs{r.listLostSource(ctx), listing{}.refresh(ctx, r.Target)}
	for _, name := range slices.SortedFunc(maps.Keys(c.source.streams), compareNames) {
		switch p := c.pair(name); {
		case name.IsCache():
			adminretry.Noticef(ctx, "%s is not mirrored and stays writable in the source; to move it, stop its writers, run 'felix backup create' in the source, "+
				"and then 'felix backup restore' in the target; if the target has a copy, which can have newer values, back it up before you delete it", name.CatalogName().Describe())
		case c.target.err == nil && p.staysBehind():
			adminretry.Noticef(ctx, "%s has no standby that follows it, and stays writable in the source", name)
		}
	}
}

func (r Runbook) switchStreams(ctx context.Context, names []admin.Name) error {
	all := r.newPromotions(names...)
	if err := r.runStages(ctx, all); err != nil {
		return &SwitchError{err, r.undo(context.WithoutCancel(ctx), all)}
	}
	return nil
}

func (r Runbook) runStages(ctx context.Context, all []*promotion) error {
	failed := advanceAll(ctx, all, checked)
	if failed != nil {
		// The streams of an interrupted switch accept writes in neither cluster, so they must not wait for the others.
		failed = fmt.Errorf("no new promotion was started: %w", failed)
		all = slices.DeleteFunc(slices.Clone(all), func(w *promotion) bool { return !w.demoted })
	}
	for _, goal := range []stage{demoted, copied} {
		if len(all) == 1 { // there is no other stream to wait for
			break
		}
		if err := advanceAll(ctx, all, goal); err != nil {
			return errors.Join(failed, err)
		}
	}
	err := advanceAll(ctx, all, opened)
	for _, w := range all {
		if w.reached == opened {
			r.Done(w.name, "accepts writes in this cluster, and the source is its standby")
		}
	}
	return errors.Join(failed, err)
}

// advanceAll returns the errors of all promotions. It starts no more of them during an outage, which would delay each.
func advanceAll(ctx context.Context, all []*promotion, goal stage) error {
	errs := make([]error, len(all))
	g, outage := errgroup.WithContext(context.WithoutCancel(ctx))
	g.SetLimit(switchWorkers)
	for i, w := range all {
		g.Go(func() error {
			if outage.Err() != nil {
				return nil //nolint:nilerr // errs has the cause
			}
			if errs[i] = w.advance(ctx, goal); adminretry.IsTransient(errs[i]) || errs[i] != nil && ctx.Err() != nil {
				return errs[i]
			}
			return nil
		})
	}
	_ = g.Wait() // errs includes its result
	return errors.Join(errs...)
}

// Abort returns the streams of an interrupted switch to their source, with all their records and state. The standby
// gives up first, so that a promotion that is still in flight cannot make both streams writable.
func (r Runbook) Abort(ctx context.Context) error {
	c, err := r.listBoth(ctx)
	if err != nil {
		return fmt.Errorf("abort the switch: %w; if a cluster is lost, run 'felix mirror promote --force' in the other", err)
	}
	names := r.selectStreams(c, func(n admin.Name) bool {
		p := c.pair(n)
		return p.src != nil && p.dst != nil && p.isPeer() && p.src.Mirror.Standby && p.dst.Mirror.Standby
	})
	errs := make([]error, len(names))
	var g errgroup.Group
	g.SetLimit(switchWorkers)
	for i, name := range names {
		g.Go(func() error {
			errs[i] = wrap("abort the switch of "+name.String(), retry(ctx, func(ctx context.Context) error { return r.abort(ctx, name) }))
			return nil
		})
	}
	_ = g.Wait() // errs has the errors
	for i, name := range names {
		if errs[i] == nil {
			r.Done(name, "accepts writes in the source cluster")
		}
	}
	if len(r.Streams) == 0 {
		noteUnaborted(ctx, c, len(names))
	}
	return errors.Join(errs...)
}

// noteUnaborted tells of the streams whose switch was complete.
func noteUnaborted(ctx context.Context, c catalogs, aborted int) {
	if aborted == 0 {
		adminretry.Noticef(ctx, "no switch is incomplete; nothing was changed")
	}
	switched := slices.DeleteFunc(c.names(nil), func(n admin.Name) bool {
		p := c.pair(n)
		return p.src == nil || p.dst == nil || !p.isPeer() || p.dst.Mirror.Standby || !p.src.Mirror.Standby
	})
	if len(switched) > 0 {
		adminretry.Noticef(ctx, "the streams %v accept writes in this cluster; %s", switched, switchBack)
	}
}

const switchBack = "'felix mirror promote'" + inOtherCluster + " switches back"

// checkAbort returns an error unless the switch can be aborted, or the source accepts writes.
func checkAbort(p pair) error {
	switch {
	case p.src == nil || p.dst == nil:
		return errNoStandby
	case p.isAborting(), !p.src.Mirror.Standby && p.dst.Mirror.Standby && p.dst.Mirror.Peer == p.src.Incarnation && p.src.Mirror.Turn >= p.dst.Mirror.Turn:
		return nil
	case p.dst.Mirror.Promoting:
		return errors.New("it is too late: complete the promotion with " + promotionCommand(p.dst.Mirror) + ", and then " + switchBack)
	case !p.dst.Mirror.Standby:
		return errors.New("the stream accepts writes in this cluster; " + switchBack)
	case !p.isSwitching():
		return conflict(decide(p).reason)
	case p.src.Mirror.Reason != admin.RoleSwitch:
		return errors.New("the source was demoted before format version 9 was finalized there; complete the switch with 'felix mirror promote', and then " + switchBack)
	}
	return nil
}

func (m *Mirror) abort(ctx context.Context, name admin.Name) error {
	p, err := m.describePair(ctx, name)
	if err == nil {
		err = checkAbort(p)
	}
	if err != nil || !p.src.Mirror.Standby {
		return err
	}
	if !p.isAborting() {
		if err := m.updateRole(ctx, p.dst, admin.StandbyUpdate{AbortSwitch: true}); err != nil {
			return wrap("target", err)
		}
	}
	_, err = m.reversed().open(ctx, p.src, admin.PromoteRequest{AbortSwitch: true})
	return wrap("source", err)
}
