package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/copy/adminretry"
)

const (
	// undoTimeout limits the undoing of one stream's demotion.
	undoTimeout = 15 * time.Second
	// demotionWait is how long an undo waits for a demotion that was sent, but that the source does not show.
	demotionWait = 3 * time.Second
)

// The outcomes of a switch that has failed.
const (
	nothingDemoted = "this command demoted no source"
	switchUndone   = "the switch was undone, so the source accepts writes and nothing is lost"
	lateDemotion   = "the source accepts writes; if a delayed request still demotes it, 'felix mirror abort' makes it writable again"
	allOpened      = "every stream that was demoted accepts writes in this cluster; repeat the command to check the others"

	incompleteSwitch = "streams may now accept writes in neither cluster: complete the switch by repeating the command, or undo it with 'felix mirror abort'; " +
		"if a cluster is lost, run 'felix mirror promote --all --force' in the one that remains"
	tooLateToUndo = "streams may now accept writes in neither cluster, and this cluster has begun to take over: complete the switch by repeating the command"
	abortTheRest  = "; 'felix mirror abort' returns only the streams whose promotion has not begun"
)

// SwitchError is the failure or interruption of a planned switch.
type SwitchError struct {
	Cause error
	// Outcome tells where the streams accept writes, or else the command that makes them writable.
	Outcome string
}

func (e *SwitchError) Error() string { return e.Cause.Error() + "; " + e.Outcome }
func (e *SwitchError) Unwrap() error { return e.Cause }

var errNotDemoted = errors.New("the source shows no demotion")

// undo aborts the incomplete promotions of a failed switch, and returns SwitchError.Outcome.
//
// It changes nothing once the target has begun to open one of the streams, because an abort of the others would split
// an application's streams between the clusters. Nor does it undo the switch of another command, which may have opened
// streams that this one did not select. It needs both clusters: only the target can rule out that a request in flight
// opens the standby as well.
func (r Runbook) undo(ctx context.Context, all []*promotion) string {
	var names, pending []admin.Name
	for _, w := range all {
		names = append(names, w.name)
		if w.demoted {
			pending = append(pending, w.name)
		}
	}
	if len(pending) == 0 {
		return nothingDemoted
	}
	inherited := slices.ContainsFunc(all, func(w *promotion) bool { return w.inherited })
	if !inherited { // a second signal ends the process without another word
		adminretry.Noticef(ctx, "trying to undo the switch; if you interrupt this, run 'felix mirror abort'")
	}
	target := listing{}.refresh(ctx, r.Target)
	if target.err != nil {
		return incompleteSwitch
	}
	if outcome := outcomeWithoutUndo(target, names, pending); outcome != "" {
		return outcome
	}
	if inherited {
		return incompleteSwitch
	}
	errs := r.undoAll(ctx, pending)
	outcome := switchUndone
	for i, err := range errs {
		switch {
		case errors.Is(err, errNotDemoted):
			outcome = lateDemotion
		case err != nil:
			return fmt.Sprintf("the switch of %s was not undone (%v); %s", pending[i], err, incompleteSwitch)
		}
	}
	return outcome
}

// outcomeWithoutUndo returns "" unless the target has begun to open a stream of the switch.
func outcomeWithoutUndo(target listing, names, demoted []admin.Name) string {
	isReadOnly := func(n admin.Name) bool { return target.streams[n] == nil || target.streams[n].Mirror.Standby }
	hasBegun := func(n admin.Name) bool {
		st := target.streams[n]
		isMirrored := st != nil && st.Mirror.Peer != ""
		return isMirrored && (st.Mirror.Promoting || !st.Mirror.Standby)
	}
	switch {
	case !slices.ContainsFunc(names, hasBegun):
		return ""
	case !slices.ContainsFunc(demoted, isReadOnly):
		return allOpened
	case slices.ContainsFunc(demoted, func(n admin.Name) bool { return !hasBegun(n) }):
		return tooLateToUndo + abortTheRest
	}
	return tooLateToUndo
}

// undoAll returns an error for each stream. It starts no more aborts after a timeout, which would delay each of them.
func (r Runbook) undoAll(ctx context.Context, names []admin.Name) []error {
	errs, waitUntil := make([]error, len(names)), time.Now().Add(demotionWait)
	var timedOut atomic.Bool
	var g errgroup.Group
	g.SetLimit(switchWorkers)
	for i, name := range names {
		g.Go(func() error {
			if timedOut.Load() {
				errs[i] = errors.New("a cluster does not respond")
				return nil
			}
			ctx, cancel := context.WithTimeout(ctx, undoTimeout)
			defer cancel()
			errs[i] = r.undoDemotion(ctx, name, waitUntil)
			if ctx.Err() != nil {
				timedOut.Store(true)
			}
			return nil
		})
	}
	_ = g.Wait() // errs has the errors
	return errs
}

// undoDemotion returns errNotDemoted if the source still seems writable at waitUntil.
func (m *Mirror) undoDemotion(ctx context.Context, name admin.Name, waitUntil time.Time) error {
	for {
		p, err := adminretry.Do(ctx, func(ctx context.Context) (pair, error) { return m.describePair(ctx, name) })
		switch {
		case err != nil:
			return err
		case p.src == nil || p.src.Mirror.Standby:
			// An abort that the source cannot finish would also rule out completing the switch.
			if problem := cmp.Or(unavailableShard(p.src, "source"), writeProblem(p.src, "source")); problem != "" {
				return errors.New(problem)
			}
			return retry(ctx, func(ctx context.Context) error { return m.abort(ctx, name) })
		case time.Now().After(waitUntil):
			return errNotDemoted
		}
		if err := sleep.For(ctx, demotionWait/10); err != nil {
			return err
		}
	}
}
