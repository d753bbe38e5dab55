package mirror

import (
	"errors"
	"fmt"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/format/mirrorstatus"
)

const (
	resyncOrForce   = "; 'felix mirror resync' discards the standby, and 'felix mirror promote --force' makes it writable"
	repeatPromotion = "no cluster accepts writes until the promotion ends; if it was interrupted, repeat 'felix mirror promote'"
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

// verdict is the state of a pair, and whether to copy the source to the target.
type verdict struct {
	state  mirrorstatus.State
	reason string
	copies bool
}

func idle(state mirrorstatus.State, reason string) verdict { return verdict{state, reason, false} }

// decideAlone returns what the target's stream shows without its source.
func decideAlone(dst *admin.Stream) verdict {
	switch {
	case dst == nil:
		return idle(mirrorstatus.Pending, "the target has no such stream")
	case dst.Mirror.Promoting:
		return idle(mirrorstatus.Promoting, repeatPromotion)
	case dst.Mirror.Stopped != "":
		return idle(mirrorstatus.Stopped, dst.Mirror.Stopped+resyncOrForce)
	case dst.Mirror.Standby:
		return idle(mirrorstatus.Standby, "")
	}
	return idle(mirrorstatus.Writable, "")
}

func decide(p pair) verdict {
	switch alone := decideAlone(p.dst); alone.state {
	case mirrorstatus.Pending:
		return decideMissing(p.src)
	case mirrorstatus.Writable:
		return decideWritable(p)
	case mirrorstatus.Standby:
		return decideStandby(p)
	default:
		return alone
	}
}

func decideMissing(src *admin.Stream) verdict {
	switch {
	case src == nil:
		return idle(mirrorstatus.Pending, "the source has no such stream, or its token cannot see it")
	case src.Restore.Pending:
		return idle(mirrorstatus.Pending, "the restore of the source is incomplete")
	case src.Mirror.Standby:
		return idle(mirrorstatus.Pending, "the source is itself a standby")
	}
	return verdict{mirrorstatus.Pending, "", true}
}

func decideWritable(p pair) verdict {
	switch {
	case p.src != nil && p.src.Mirror.Standby && wasFencedBy(p.src, p.dst):
		return idle(mirrorstatus.Writable, "the former source is read-only and copies nothing; run 'felix mirror resync' in its cluster")
	case p.src == nil, p.src.Mirror.Standby:
		return idle(mirrorstatus.Writable, "")
	case !p.isRelated():
		return idle(mirrorstatus.Stopped, "the target has an unrelated stream with this name; delete that stream to mirror the source")
	case p.src.Mirror.Turn >= p.dst.Mirror.Turn:
		return idle(mirrorstatus.Stopped, "both clusters accept writes after a forced promotion; 'felix mirror resync' replaces the target's stream")
	case p.dst.Mirror.Forced:
		return idle(mirrorstatus.Writable, "the former source still accepts writes; repeat 'felix mirror promote --force' to make it read-only, or run 'felix mirror resync' in one cluster")
	}
	return idle(mirrorstatus.Writable, "") // the source was listed before its demotion
}

func decideStandby(p pair) verdict {
	if p.src == nil {
		return idle(mirrorstatus.Stopped, "the source was deleted, or its token cannot see it; check --source first, then delete the standby or make it writable with 'felix mirror promote --force'")
	}
	stop := func(cause string) verdict { return idle(mirrorstatus.Stopped, cause+resyncOrForce) }
	switch src, dst := p.src.Mirror, p.dst.Mirror; {
	case wasFencedBy(p.dst, p.src):
		return stop(fencedReason)
	case dst.Peer != p.src.Incarnation && p.src.Restore.Source != "":
		return stop("the source was restored from a backup")
	case dst.Peer != p.src.Incarnation:
		return stop("the source was recreated, or the standby follows another cluster")
	case !src.Standby && src.Turn == dst.Turn && p.settingsRolledBack():
		// The listing may only be stale, so the records decide whether copying stops.
		return verdict{mirrorstatus.Retrying, "the source's settings are older than the standby's, as after a rollback" + resyncOrForce, true}
	case !src.Standby && src.Turn == dst.Turn:
		return verdict{mirrorstatus.Copying, "", true}
	case !src.Standby:
		return stop("the source was promoted or rolled back without this standby")
	case src.Peer != p.dst.Incarnation:
		return stop("the source has become the standby of another stream")
	case src.Demoted && src.Turn == dst.Turn+1:
		return verdict{mirrorstatus.Promoting, repeatPromotion, true}
	case src.Promoting, dst.Demoted && dst.Turn == src.Turn+1:
		return idle(mirrorstatus.Retrying, repeatPromotion+" in the source's cluster")
	}
	return idle(mirrorstatus.Retrying, "both streams are standbys; make one writable with 'felix mirror promote --force'")
}

// stopError is a conflict between two logs that no retry can resolve.
type stopError struct {
	reason    string
	overtaken bool
}

func (e stopError) Error() string { return e.reason }

const errLayout = transientError("shards are being added to the source")

// checkPage returns an error unless a page can continue a standby's shard that ends at end.
func checkPage(page *admin.LogPage, end uint64, dst *admin.Stream) error {
	switch {
	case page.Shards == 0: // the page may be unsynced, or from a deposed leader
		return errors.New("the response lacks the Felix-Shards header; check the source shard for a disk failure, upgrade all brokers of the source, and check that no proxy removes it")
	case page.NextOffset < end:
		return stopError{reason: fmt.Sprintf("the source has diverged: it lost records and ends at offset %d, but the standby ends at %d", page.NextOffset, end)}
	case page.OldestOffset > end:
		return stopError{overtaken: true, reason: fmt.Sprintf("retention or a trim has overtaken the standby: the source removed offsets %d to %d before they were copied", end, page.OldestOffset-1)}
	case page.Shards > dst.Spec.Shards, page.SealedEpoch > dst.EndedEpochs:
		return errLayout
	}
	return nil
}

// rejectedHistory returns the broker's explanation if err means that the source's records do not continue the standby's.
func rejectedHistory(err error) (reason string, ok bool) {
	e, ok := errors.AsType[*admin.Error](err)
	switch {
	case !ok || e.Detail == nil:
	case e.Detail.Reason == admin.ReasonDiverged:
		return "the source has diverged: " + e.Message, true
	case e.Detail.Reason == admin.ReasonOvertaken:
		return "compaction has overtaken the standby: " + e.Message, true
	}
	return "", false
}

// checkResync returns an error unless the target's stream may be replaced with a new standby.
func checkResync(p pair) error {
	if v := decideMissing(p.src); !v.copies {
		return errors.New(v.reason)
	}
	if p.dst != nil && !p.dst.Mirror.Standby && !p.isRelated() {
		return errors.New(decideWritable(p).reason)
	}
	if p.dst != nil && p.dst.Spec.Durability == string(catalog.Postgres) {
		return errors.New("a Postgres stream cannot be recreated at its first offset; after a forced promotion, repeat 'felix mirror promote --force', and the former source becomes a standby")
	}
	return nil
}
