package mirror

import (
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/format/mirrorstatus"
)

// Advice quotes its commands. They run in the target's cluster, unless the words inOtherCluster follow the quote.
const (
	inOtherCluster = " in the other cluster"

	// Advice that discards a stream first names the ways to keep its records, which can be the only copy.
	resyncOrForce = "; the standby can have records that the source lacks: 'felix mirror promote --force' makes it writable, " +
		"or save them with 'felix mirror export' before 'felix mirror resync' discards it"
	backUpFirst = "save its records with 'felix backup create', and then "

	repeatPromotion = "no cluster accepts writes until the promotion ends; if it was interrupted, repeat "
	repeatAbort     = "no cluster accepts writes until the switch is aborted; if that was interrupted, repeat 'felix mirror abort'"
	twoWriters      = "both clusters accept writes after a forced promotion; "

	incompleteReason = "the first copy is incomplete"
	deletedReason    = "the source was deleted or recreated, or its token could not see it"
)

// pair is a stream in the source cluster and the stream with its name in the target cluster. Either can be nil.
type pair struct{ src, dst *admin.Stream }

func (p pair) isSame() bool {
	return p.src != nil && p.dst != nil && p.src.Incarnation == p.dst.Incarnation
}

// isRelated reports whether one of two existing streams is or was a standby of the other, or both of a third.
func (p pair) isRelated() bool {
	src, dst := p.src.Mirror, p.dst.Mirror
	return dst.Peer == p.src.Incarnation || src.Peer == p.dst.Incarnation || src.Origin != "" && src.Origin == dst.Origin ||
		wasFencedBy(p.src, p.dst) || wasFencedBy(p.dst, p.src)
}

// reversed returns the pair as the mirror in the other direction sees it.
func (p pair) reversed() pair { return pair{p.dst, p.src} }

// settingsRolledBack reports whether the standby would ignore the source's settings as outdated.
func (p pair) settingsRolledBack() bool {
	return p.src.Version < p.dst.Version || p.src.Version == p.dst.Version && p.src.Version > 0 && !p.dst.HasSettingsOf(*p.src)
}

// logShards returns the number of shards whose records can be copied.
func logShards(st *admin.Stream) int {
	if st == nil || !(catalog.StreamSpec{Durability: catalog.Durability(st.Spec.Durability)}).HasLog() {
		return 0
	}
	return int(st.Spec.Shards)
}

// isDrill reports whether a stream is, or is about to be, writable for a drill.
func isDrill(st *admin.Stream) bool { return st != nil && st.Mirror.Reason == admin.RoleDrill }

// isPeer reports whether each of two existing streams names the other as its peer.
func (p pair) isPeer() bool {
	return p.src.Mirror.Peer == p.dst.Incarnation && p.dst.Mirror.Peer == p.src.Incarnation
}

// isSwitching reports whether the source was demoted for a planned switch that the target has not begun to accept.
func (p pair) isSwitching() bool {
	if p.src == nil || p.dst == nil {
		return false
	}
	src, dst := p.src.Mirror, p.dst.Mirror
	return p.isPeer() && src.Demoted && dst.Standby && !dst.Promoting && src.Turn == dst.Turn+1
}

// isAborting reports whether the target has given up a planned switch, and the source still rejects writes.
func (p pair) isAborting() bool {
	if p.src == nil || p.dst == nil {
		return false
	}
	src, dst := p.src.Mirror, p.dst.Mirror
	return p.isPeer() && dst.Reason == admin.RoleSwitchAborted && src.Reason == admin.RoleSwitch &&
		(src.Demoted || src.Promoting) && dst.Turn == src.Turn+1
}

// staysBehind reports whether the source accepts writes and has no copy in the target.
func (p pair) staysBehind() bool {
	return p.src != nil && !p.src.Mirror.Standby && (p.dst == nil || !p.isRelated())
}

// verdict is what follows from the roles of a pair: the status, and what a running mirror does.
type verdict struct {
	state  mirrorstatus.State
	reason string
	copies bool // whether to copy the source to the target
	// fences is set if the source must become read-only, because a failover has made the target its successor.
	fences bool
	// orphaned is set if the target is a standby whose source is gone.
	orphaned bool
}

func idle(state mirrorstatus.State, reason string) verdict {
	return verdict{state: state, reason: reason}
}

func copying(state mirrorstatus.State, reason string) verdict {
	return verdict{state: state, reason: reason, copies: true}
}

// decideAlone returns what the target's stream shows without its source.
func decideAlone(dst *admin.Stream) verdict {
	if dst == nil {
		return idle(mirrorstatus.Pending, "the target has no such stream")
	}
	switch role := dst.Mirror; {
	case role.Promoting:
		return idle(mirrorstatus.Promoting, repeatPromotion+promotionCommand(role))
	case role.Stopped != "":
		return idle(mirrorstatus.Stopped, role.Stopped+resyncOrForce)
	case role.Reason == admin.RoleSourceDeleted:
		return idle(mirrorstatus.Stopped, deletedReason+"; 'felix mirror promote --force' makes its old records writable again")
	case role.Reason == admin.RoleIncomplete:
		return idle(mirrorstatus.Standby, incompleteReason)
	case role.Standby:
		return idle(mirrorstatus.Standby, "")
	case role.Reason == admin.RoleDrill:
		return idle(mirrorstatus.Writable, "a drill is in progress, so production is not copied; 'felix mirror drill end' discards the drill's records")
	}
	return idle(mirrorstatus.Writable, "")
}

// promotionCommand quotes the command that completes an interrupted promotion.
func promotionCommand(role admin.Mirror) string {
	switch {
	case role.Reason == admin.RoleDrill:
		return "'felix mirror drill start'"
	case role.Forced:
		return "'felix mirror promote --force'"
	}
	return "'felix mirror promote'"
}

// decide is the one place that interprets the roles of a pair, and the reasons for them.
func decide(p pair) verdict {
	switch {
	case p.dst == nil:
		return decideMissing(p.src)
	case !p.dst.Mirror.Standby:
		return decideWritable(p)
	case p.dst.Mirror.Promoting:
		return decideAlone(p.dst)
	}
	v := decideStandby(p)
	if p.dst.Mirror.Stopped != "" && !v.orphaned && !isDrill(p.src) && !p.isAborting() {
		return decideAlone(p.dst)
	}
	return v
}

const otherDrill = "the other cluster's stream is in a drill; 'felix mirror drill end'" + inOtherCluster + " discards the drill's records"

func decideMissing(src *admin.Stream) verdict {
	switch {
	case src == nil:
		return idle(mirrorstatus.Pending, "the source has no such stream, or its token cannot see it")
	case src.Restore.Pending:
		return idle(mirrorstatus.Pending, "the restore of the source is incomplete")
	case src.Mirror.Standby:
		return idle(mirrorstatus.Pending, "the source is itself a standby; if its own source was deleted, 'felix mirror status'"+inOtherCluster+" shows what to do")
	case isDrill(src):
		return idle(mirrorstatus.Pending, "the other cluster's stream is in a drill, and is not copied")
	}
	return copying(mirrorstatus.Pending, "")
}

func decideWritable(p pair) verdict {
	stop := func(reason string) verdict { return idle(mirrorstatus.Stopped, reason) }
	switch {
	case isDrill(p.dst) && p.src == nil:
		return stop("the source was deleted during a drill; this stream can have the only copy: keep it with 'felix mirror promote --force', or " + backUpFirst + "delete this stream too")
	case isDrill(p.dst):
		return decideAlone(p.dst)
	case p.src == nil:
		return idle(mirrorstatus.Writable, "")
	case isDrill(p.src):
		return idle(mirrorstatus.Writable, otherDrill)
	case p.src.Mirror.Standby && wasFencedBy(p.src, p.dst):
		return idle(mirrorstatus.Writable, "the former source is read-only and copies nothing; 'felix mirror status'"+inOtherCluster+" shows how to resync it")
	case p.src.Mirror.Standby:
		return idle(mirrorstatus.Writable, "")
	case p.failoverLeftStranger():
		return stop("the source's stream accepts writes too, and is not the one that the failover replaced; 'felix mirror promote --force' with its name makes it read-only")
	case p.reversed().failoverLeftStranger():
		return stop("the other cluster's stream accepts writes too, after a failover; 'felix mirror promote --force'" + inOtherCluster + ", with its name, makes this stream read-only")
	case !p.isRelated():
		return stop("the target has an unrelated stream with this name; to mirror the source instead, " + backUpFirst + "delete that stream")
	case p.failoverSupersedes():
		return verdict{state: mirrorstatus.Writable, fences: true, reason: "the former source still accepts writes; a running mirror or 'felix mirror promote --force' makes it read-only"}
	case p.reversed().failoverSupersedes():
		return stop("both clusters accept writes after a failover; a running mirror or 'felix mirror promote --force'" + inOtherCluster + " makes this stream read-only")
	case p.reversed().needsFence():
		return stop(twoWriters + "if the other cluster is production, 'felix mirror promote --force'" + inOtherCluster + " makes this stream read-only; " +
			"if this one is, save that stream's extra records with 'felix mirror export'" + inOtherCluster + ", and then discard them with 'felix mirror resync'" + inOtherCluster)
	case p.src.Mirror.Turn >= p.dst.Mirror.Turn:
		return stop(twoWriters + "if the other cluster is production, " + p.discardAdvice())
	case p.dst.Mirror.Forced:
		reason := "the other cluster's stream still accepts writes; if this cluster is production, 'felix mirror promote --force' makes that stream read-only"
		if p.dst.Mirror.Reason == "" {
			reason += "; if the promotion was a drill, " + p.discardAdvice()
		}
		return idle(mirrorstatus.Writable, reason)
	}
	return idle(mirrorstatus.Writable, "") // the source was listed before its demotion
}

// decideStandby ignores Mirror.Stopped.
func decideStandby(p pair) verdict {
	fenced := p.dst.Mirror.Reason == admin.RoleFailover && logShards(p.dst) > 0
	if p.src == nil {
		reason := "the source was deleted, or its token cannot see it; check --source first; the standby can have the only copy: " +
			"make it writable with 'felix mirror promote --force', or " + backUpFirst + "delete the standby"
		return verdict{state: mirrorstatus.Stopped, reason: reason, orphaned: !fenced}
	}
	stop := func(cause string) verdict {
		if p.src.Mirror.Standby { // a resync would be refused
			return idle(mirrorstatus.Stopped, cause+"; mirror the cluster that accepts writes, or make this standby writable with 'felix mirror promote --force'")
		}
		return idle(mirrorstatus.Stopped, cause+resyncOrForce)
	}
	switch src, dst := p.src.Mirror, p.dst.Mirror; {
	case isDrill(p.src):
		return idle(mirrorstatus.Stopped, "the other cluster's stream is in a drill, and no production stream accepts writes; 'felix mirror promote --force' makes this one writable")
	case wasFencedBy(p.dst, p.src):
		return idle(mirrorstatus.Stopped, fencedReason+"; "+p.discardAdvice())
	case dst.Peer != p.src.Incarnation && p.src.Restore.Source != "":
		return stop("the source was restored from a backup")
	case dst.Peer != p.src.Incarnation:
		v := stop("the source was recreated, or the standby follows another cluster")
		v.orphaned = !fenced && !p.isRelated()
		return v
	case !src.Standby && src.Turn == dst.Turn && p.settingsRolledBack():
		// The listing may only be stale, so the records decide whether copying stops.
		return copying(mirrorstatus.Retrying, "the source's settings are older than the standby's, as after a rollback"+resyncOrForce)
	case !src.Standby && src.Turn == dst.Turn && dst.Reason == admin.RoleIncomplete:
		return copying(mirrorstatus.Copying, incompleteReason)
	case !src.Standby && src.Turn == dst.Turn:
		return copying(mirrorstatus.Copying, "")
	case !src.Standby && src.Turn > dst.Turn: // promoting the standby would create a second writer
		return idle(mirrorstatus.Stopped, "the source was promoted without this standby; "+p.discardAdvice())
	case !src.Standby:
		return stop("the source was rolled back to before this standby's last switch")
	case src.Peer != p.dst.Incarnation:
		return stop("the source has become the standby of another stream")
	case p.isSwitching():
		return copying(mirrorstatus.Promoting, repeatPromotion+"'felix mirror promote'"+abortAdvice(src, ""))
	case p.isAborting():
		return idle(mirrorstatus.Retrying, repeatAbort)
	case p.reversed().isAborting():
		return idle(mirrorstatus.Retrying, repeatAbort+inOtherCluster)
	case src.Promoting:
		return idle(mirrorstatus.Retrying, repeatPromotion+promotionCommand(src)+inOtherCluster)
	case p.reversed().isSwitching():
		return idle(mirrorstatus.Retrying, repeatPromotion+"'felix mirror promote'"+inOtherCluster+abortAdvice(dst, inOtherCluster))
	}
	return idle(mirrorstatus.Retrying, "both streams are standbys; make one writable with 'felix mirror promote --force'")
}

// discardAdvice tells how to replace the target's stream, which can have records of its own, with a standby.
func (p pair) discardAdvice() string {
	switch {
	case p.dst.Spec.Durability == string(catalog.Postgres):
		return "a Postgres stream cannot be copied again, so mirror its successor under another name"
	case logShards(p.dst) == 0:
		return "discard it with 'felix mirror resync'"
	}
	return "save its extra records with 'felix mirror export', publish those that production needs (see docs/operations/mirroring.md#failing-back), " +
		"and then discard them with 'felix mirror resync'"
}

// abortAdvice returns "" if the demoted stream's release or format version cannot abort a switch.
func abortAdvice(demoted admin.Mirror, where string) string {
	if demoted.Reason != admin.RoleSwitch {
		return ""
	}
	return ", or undo it with 'felix mirror abort'" + where
}
