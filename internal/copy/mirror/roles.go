package mirror

import (
	"context"
	"sync"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/copy/adminretry"
)

// reasonBackoff is how many listings pass before a mirror tries again to store reasons in a target that cannot.
const reasonBackoff = 60

// wantedReason returns the reason that a standby should store. backlog is an earlier description of its source, or nil.
func wantedReason(p pair, backlog *admin.Stream) string {
	switch v, role := decide(p), p.dst.Mirror; {
	case !role.Standby || role.Promoting || role.Demoted:
	case v.orphaned && role.Reason != admin.RoleIncomplete: // backups depend on that mark
		return admin.RoleSourceDeleted
	case role.Reason == admin.RoleSourceDeleted && p.src != nil && p.src.Incarnation == role.Peer:
		return ""
	case !v.copies || p.src.Mirror.Standby:
	case role.Reason == admin.RoleSwitchAborted, role.Reason == admin.RoleIncomplete && backlog != nil && hasReached(p.dst, backlog):
		return ""
	}
	return p.dst.Mirror.Reason
}

// hasReached reports whether a standby is known to have all offsets in a description of its source.
func hasReached(dst, src *admin.Stream) bool {
	for i := range logShards(src) {
		have, known := shardOf(dst, i)
		if want, _ := shardOf(src, i); !known || have.NextOffset < want.NextOffset {
			return false
		}
	}
	return true
}

// keepRoles acts on the roles in each new pair of listings: it fences superseded streams, and updates the reasons of
// standbys. A failed request is repeated for a later listing.
func (r *runner) keepRoles(ctx context.Context) {
	var seen *view
	var backlogs map[string]*admin.Stream // by incarnation of an incomplete standby, the source that it must reach
	for wait := 0; sleep.For(ctx, listInterval/4) == nil; {
		v := r.view.Load()
		if v == seen || v.source.err != nil || v.target.err != nil {
			continue
		}
		seen, backlogs, wait = v, v.backlogs(backlogs), max(wait-1, 0)
		var wg sync.WaitGroup
		for _, name := range v.names {
			p := v.pair(name)
			if p.src != nil && p.dst != nil {
				r.fenceSuperseded(ctx, &wg, r.Mirror, p)
				r.fenceSuperseded(ctx, &wg, r.reversed(), p.reversed())
			}
		}
		wg.Wait()
		if wait == 0 && lacksReasons(r.storeReasons(ctx, v, backlogs)) {
			wait = reasonBackoff
		}
	}
}

// backlogs retains the earlier description for each standby that is still incomplete, so that a steady lag does not
// keep it from completing.
func (v *view) backlogs(earlier map[string]*admin.Stream) map[string]*admin.Stream {
	backlogs := map[string]*admin.Stream{}
	for _, name := range v.names {
		switch p := v.pair(name); {
		case p.dst == nil || p.dst.Mirror.Reason != admin.RoleIncomplete:
		case earlier[p.dst.Incarnation] != nil:
			backlogs[p.dst.Incarnation] = earlier[p.dst.Incarnation]
		case decide(p).copies && unavailableShard(p.src, "source") == "":
			backlogs[p.dst.Incarnation] = p.src
		}
	}
	return backlogs
}

// fenceSuperseded starts to make m's source read-only, if the verdict for the pair demands that.
func (r *runner) fenceSuperseded(ctx context.Context, wg *sync.WaitGroup, m *Mirror, p pair) {
	superseded := func(p pair) bool { return decide(p).fences }
	if !superseded(p) || r.limits.chores.Acquire(ctx, 1) != nil {
		return
	}
	wg.Go(func() {
		defer r.limits.chores.Release(1)
		name := p.src.Spec.Name
		if err := m.fence(ctx, name, superseded); err == nil {
			r.log().Warn("made a stream read-only that a failover has replaced", "stream", name.String(), "incarnation", p.src.Incarnation)
		} else if ctx.Err() == nil {
			r.log().Warn("cannot make a stream read-only that a failover has replaced; retrying", "stream", name.String(), "error", err)
		}
	})
}

// storeReasons returns the error that made it stop early, if any.
func (r *runner) storeReasons(ctx context.Context, v *view, backlogs map[string]*admin.Stream) error {
	for _, name := range v.names {
		p := v.pair(name)
		if p.dst == nil {
			continue
		}
		reason := wantedReason(p, backlogs[p.dst.Incarnation])
		if reason == p.dst.Mirror.Reason {
			continue
		}
		if err := r.updateRole(ctx, p.dst, admin.StandbyUpdate{RoleReason: &reason}); lacksReasons(err) || adminretry.IsTransient(err) {
			return err
		}
	}
	return nil
}
