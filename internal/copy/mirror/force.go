package mirror

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/copy/lostshard"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/text/term"
)

// sourceTimeout is how long a forced promotion waits for a source that is presumed lost.
const sourceTimeout = 3 * time.Second

// Plan is a destructive change that awaits confirmation.
type Plan struct {
	// Effects describes what the change loses. It is empty if nothing is lost.
	Effects []string
	// Apply performs the change. It fails if the stream was replaced or changed its role after the preview.
	Apply func(context.Context) error
	// Fence reports whether Mirror.Fence should follow a successful Apply.
	Fence bool
	// Delayed reports whether Apply may wait for an unavailable shard, so that other plans should precede it.
	Delayed bool
}

var errChanged = errors.New("the stream was replaced or its role has changed; repeat the command")

// ForcePromote is PreviewForce without the confirmation and the fence.
func (m *Mirror) ForcePromote(ctx context.Context, name admin.Name) error {
	plans, err := m.PreviewForce(ctx, name)
	if err != nil {
		return err
	}
	return plans[0].Apply(ctx)
}

// PreviewForce returns a plan for each standby, which makes it writable without its source.
func (m *Mirror) PreviewForce(ctx context.Context, names ...admin.Name) ([]Plan, error) {
	source := m.listLostSource(ctx)
	plans := make([]Plan, len(names))
	var revocationsTried sync.Once
	for i, name := range names {
		dst, err := describe(ctx, m.Target, name)
		if err == nil && (dst == nil || dst.Mirror.Peer == "") {
			err = errNoStandby
		}
		if err != nil {
			return nil, wrap("promote "+name.String(), err)
		}
		p := pair{source.streams[name], dst}
		if source.streams != nil && decide(p).orphaned && dst.Mirror.Reason != admin.RoleIncomplete {
			dst.Mirror.Reason = admin.RoleSourceDeleted // as a running mirror stores it
		}
		plans[i].Delayed = unavailableShard(dst, "target") != ""
		plans[i].Apply = func(ctx context.Context) error {
			if source.streams != nil {
				revocationsTried.Do(func() { m.tryRevocations(ctx, names) })
			}
			return wrap("promote "+name.String(), m.force(ctx, p))
		}
		if dst.Mirror.Standby {
			newest, _ := m.newestRecord(ctx, dst) // the time is only informative
			plans[i].Effects = forceEffects(p, newest, time.Now(), m.lacksKeys(ctx, dst))
		} else if isDrill(dst) && !m.KeepSource {
			plans[i].Effects = []string{"its drill becomes a failover: it keeps the drill's records, and lacks all that production has stored since the drill began"}
		}
		switch plans[i].Fence = (p.needsFence() || p.failoverLeftStranger()) && !m.KeepSource; {
		case plans[i].Fence:
			plans[i].Effects = append(plans[i].Effects, "the source becomes read-only and retains its records; for a drill, use 'felix mirror drill start'")
			plans[i].Effects = withLostShards(plans[i].Effects, p.src, "the source", "its demotion")
		case m.KeepSource && dst.Mirror.Standby, p.src != nil && !p.src.Mirror.Standby && dst.Mirror.Standby:
			plans[i].Effects = append(plans[i].Effects, "the source is not made read-only")
		case source.streams == nil && !m.KeepSource:
			adminretry.Noticef(ctx, "the source of %s was not reached and may accept writes; once it responds, repeat the command unless the status shows that a running mirror has made it read-only", name)
		}
	}
	return plans, nil
}

// listLostSource returns an empty listing unless the source responds promptly.
func (m *Mirror) listLostSource(ctx context.Context) listing {
	if m.Source == nil {
		return listing{}
	}
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	return listing{}.refresh(ctx, m.Source)
}

// lacksKeys reports whether a shard is known to end below its compaction point.
func (m *Mirror) lacksKeys(ctx context.Context, dst *admin.Stream) bool {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	for i := range logShards(dst) {
		if shard, known := shardOf(dst, i); known {
			if bounds, err := m.Target.ReadBounds(ctx, sourceRef(dst, i)); err == nil && bounds.Compacted > shard.NextOffset {
				return true
			}
		}
	}
	return false
}

func (m *Mirror) force(ctx context.Context, p pair) error {
	reason := admin.RoleFailover
	if m.KeepSource {
		if reason = admin.RoleDrill; !canDiscard(p) {
			reason = ""
		}
	}
	err := m.forceAs(ctx, p, reason)
	if lacksReasons(err) {
		adminretry.Noticef(ctx, "the target cannot store why %s was promoted until format version 9 is finalized, so no mirror will make its source read-only", p.dst.Spec.Name)
		return m.forceAs(ctx, p, "")
	}
	return err
}

// canDiscard reports whether the end of a drill could replace the standby without destroying records that only it has.
func canDiscard(p pair) bool {
	role := p.dst.Mirror
	return p.dst.Spec.Durability != string(catalog.Postgres) && role.Stopped == "" && !role.Demoted && role.Reason != admin.RoleSourceDeleted &&
		(p.src == nil || decide(p).state != mirrorstatus.Stopped)
}

// forceAs promotes by force, and stores the reason unless it is empty.
func (m *Mirror) forceAs(ctx context.Context, p pair, reason string) error {
	req := admin.PromoteRequest{Force: true, RoleReason: reason}
	for i := range logShards(p.src) {
		shard, _ := shardOf(p.src, i)
		req.HighestOffset = max(req.HighestOffset, shard.NextOffset)
	}
	return retry(ctx, func(ctx context.Context) error {
		dst, err := describe(ctx, m.Target, p.dst.Spec.Name)
		switch {
		case err != nil:
		case dst == nil || dst.Incarnation != p.dst.Incarnation:
			err = errChanged
		case !dst.Mirror.Standby && dst.Mirror.Epoch >= p.dst.Mirror.Epoch:
		case dst.Mirror.Turn != p.dst.Mirror.Turn:
			err = errChanged
		default:
			dst, err = m.open(ctx, dst, req)
		}
		if err == nil && isDrill(dst) && reason == admin.RoleFailover {
			return m.updateRole(ctx, dst, admin.StandbyUpdate{RoleReason: &reason})
		}
		return err
	})
}

func forceEffects(p pair, newest, now time.Time, lacksKeys bool) (effects []string) {
	add := func(format string, args ...any) { effects = append(effects, fmt.Sprintf(format, args...)) }
	reachable := p.src != nil && p.src.Incarnation == p.dst.Mirror.Peer
	switch {
	case logShards(p.dst) == 0:
		add("%s", uncopiedRecords(p.dst))
	case reachable && p.lagRecords() > 0:
		add("it lacks at least %s of the source", term.Plural(p.lagRecords(), "record"))
	case reachable && p.unavailableShard() == "":
		add("no record is known to be missing, but later writes to the source are not copied")
	default:
		add("the number of records that were not copied is unknown")
	}
	if !newest.IsZero() {
		add("its copy of the log ends at %s, %s ago", newest.UTC().Format(time.RFC3339), max(now.Sub(newest), 0).Round(time.Second))
	}
	if p.dst.Mirror.Reason == admin.RoleIncomplete {
		add("%s, so it can lack old records as well as recent ones; a backup from before its resync can have them", incompleteReason)
		if !reachable {
			add("if its source was deleted during that copy, the promotion brings deleted records back")
		}
	}
	orphaned := p.dst.Mirror.Reason == admin.RoleSourceDeleted && !reachable
	if orphaned {
		add("%s, so the promotion brings deleted records back; to avoid that, back the standby up if you may need them, and delete it first", deletedReason)
	}
	if age := time.Duration(p.dst.Spec.Retention.MaxAge); age > 0 && logShards(p.dst) > 0 && (orphaned || p.dst.Mirror.Stopped != "" || !newest.IsZero() && now.Sub(newest) > age) {
		add("retention resumes at once and removes the records that are older than %s; to keep them, back the standby up first", age)
	}
	if lacksKeys {
		add("its copy of the compacted log is incomplete, so keys can be missing entirely")
	}
	if problem := writeProblem(p.dst, "target"); problem != "" {
		add("publishes would fail, because %s", problem)
	}
	if p.dst.Mirror.Stopped != "" {
		add("copying has stopped: %s", p.dst.Mirror.Stopped)
	}
	if p.dst.Mirror.Demoted {
		add("it was demoted, and its successor in the other cluster may accept writes")
	}
	canSwitch := reachable && !p.hasLostShards() && decide(p).copies
	if canSwitch && logShards(p.dst) > 0 {
		add("the source responds, so a promotion without --force would lose nothing")
	}
	return withLostShards(effects, p.dst, "the target", "the promotion")
}

// withLostShards appends a warning to effects if st has lost shards.
func withLostShards(effects []string, st *admin.Stream, side, change string) []string {
	if warning := lostshard.Warning(st, side, change); warning != "" {
		return append(effects, warning)
	}
	return effects
}
