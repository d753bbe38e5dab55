package felixstream

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/controllers/status"
)

// isCopy reports whether another cluster has the stream that is in production. A drill leaves the source in production,
// and ends with a new standby.
func isCopy(st *admin.Stream) bool { return st.Mirror.Standby || st.Mirror.Reason == admin.RoleDrill }

// site is the part that a cluster has in mirroring, as far as all of its mirrored streams agree.
type site int

const (
	siteUnswitched site = iota // no stream was promoted, or the streams have different roles
	siteDemoted                // all streams are standbys, and one was promoted in another cluster
	sitePromoted               // all streams accept writes, and one was promoted in this cluster
)

// isMirrored reports whether a mirror, which may be nil, copies the named stream.
func isMirrored(m *v1alpha1.Mirror, name admin.Name) bool {
	return m != nil && !name.IsCache() && (len(m.Streams) == 0 || slices.Contains(m.Streams, name.String()))
}

func siteOf(m *v1alpha1.Mirror, streams []admin.Stream) site {
	var standby, writable, switched bool
	for i := range streams {
		switch st := &streams[i]; {
		case !isMirrored(m, st.Spec.Name):
		case st.Mirror.Standby:
			standby, switched = true, switched || st.Mirror.Turn > 0
		case isCopy(st): // the drill counts as a turn
			standby, switched = true, switched || st.Mirror.Turn > 1
		default:
			writable, switched = true, switched || st.Mirror.Turn > 0
		}
	}
	switch {
	case !switched || standby && writable:
		return siteUnswitched
	case standby:
		return siteDemoted
	}
	return sitePromoted
}

// awaitedMirror returns a problem if the FelixBroker's mirror is responsible for creating the stream, and otherwise nil.
//
// The source's streams are not consulted, because the same manifest may reach the source later. For that reason a
// promoted cluster does not create streams unasked: the other cluster may be creating them too. A stream that existed
// before is never recreated, because a resync deletes a stream before it creates the standby.
func awaitedMirror(s *snapshot) *status.StreamProblem {
	m, name, isNew := s.broker.Spec.Mirror, wireName(s.stream), s.stream.Status.StreamID == ""
	switch {
	case !isMirrored(m, name):
		return nil
	case isNew && m.CreateStreams && s.site == siteDemoted:
		return newProblem(v1alpha1.ReasonAwaitingMirror, "stream %s is not created here, because all mirrored streams accept writes in the other cluster; "+
			"remove spec.mirror.createStreams from FelixBroker %s, then set it in the other cluster; to create the stream here instead, list the other streams in spec.mirror.streams",
			name, s.broker.Name)
	case isNew && m.CreateStreams:
		return nil
	case isNew && s.site == sitePromoted:
		return newProblem(v1alpha1.ReasonAwaitingMirror, "stream %s is not created, although the mirrored streams were promoted here; "+
			"remove spec.mirror.createStreams in the other cluster, then set it on FelixBroker %s", name, s.broker.Name)
	}
	return newProblem(v1alpha1.ReasonAwaitingMirror,
		"waiting for the mirror to copy stream %s; only a new FelixStream creates it here, and only if FelixBroker %s has spec.mirror.createStreams", name, s.broker.Name)
}

// decideStandby returns the decision for a standby or a stream in a drill, which keeps the source's settings and groups.
// The FelixStream adopts it nevertheless, because the brokers check Kubernetes permissions on the owner.
func decideStandby(s *snapshot, d decision) decision {
	// The status must record the standby first, so that protectCopiedRecords applies after a promotion.
	if s.actual.Spec.Owner != ownerOf(s.stream) && s.stream.Status.Applied == standbyHash(s.stream) {
		if adoption := decideAdoption(s, d); adoption.call == callUpdate {
			d = adoption
		}
	}
	reason, keeps := v1alpha1.ReasonStandby, "a standby keeps its source's %s until it is promoted"
	if !s.actual.Mirror.Standby {
		reason, keeps = v1alpha1.ReasonDrill, "the operator changes no %s during a drill"
	}
	want, unresolvable := targetSpec(s.stream, s.actual.Spec)
	_, diffs := diffSpec(want, s.actual.Spec)
	if difference := cmp.Or(unresolvable, extraShards(want, s.actual.Spec), strings.Join(diffs, "; ")); difference != "" {
		d.settingsProblem = newProblem(reason, keeps+": the stream has %s", "settings", difference)
	}
	d.groups = &status.GroupsObservation{Problem: newProblem(reason, keeps, "consumer groups")}
	return d
}

// isExpectedCopy reports whether a stream without an owner is, or was, the standby that the FelixStream has observed
// or waited for. Any other stream is subject to adoptionPolicy.
func isExpectedCopy(s *snapshot) bool {
	ready := meta.FindStatusCondition(s.stream.Status.Conditions, v1alpha1.ConditionReady)
	// A resync changes the incarnation, possibly between two reconciles.
	expected := s.stream.Status.StreamID != "" || ready != nil && ready.Reason == v1alpha1.ReasonAwaitingMirror
	return expected && s.actual.Mirror.Peer != "" && s.actual.Spec.Owner == admin.Owner{}
}

// fetchRole fetches the stream before a deletion. It bypasses the list cache, which may predate a demotion.
func fetchRole(ctx context.Context, s *snapshot, cluster fleet.Cluster) {
	if actual, err := cluster.Stream(ctx, wireName(s.stream)); err == nil {
		s.actual = &actual
	} else if !errors.Is(err, &admin.Error{Code: admin.CodeNotFound}) {
		s.brokerProblem = unavailableProblem(s.broker, err)
	}
}

// standbyHash returns status.applied for a standby. The value remains after a promotion until the stream matches the spec.
func standbyHash(s *v1alpha1.FelixStream) string { return appliedHash(s) + limitsSuffix(s) }

func limitsSuffix(s *v1alpha1.FelixStream) string {
	want := desiredSpec(s)
	return "-standby-" + shortHash(formatRetention(want.Retention)+formatCompaction(want.Compaction))
}

// hasCopiedLimits reports whether the spec's retention and compaction were neither applied nor edited since a promotion.
func hasCopiedLimits(s *snapshot) bool {
	return s.actual.Mirror.Peer != "" && strings.HasSuffix(s.stream.Status.Applied, limitsSuffix(s.stream))
}

// protectCopiedRecords returns want with the retention and compaction of the former source, if those of the spec could
// remove records that the source retained. A failover must not delete data because two clusters' manifests differ.
func protectCopiedRecords(s *snapshot, want admin.StreamSpec) (admin.StreamSpec, *status.StreamProblem) {
	have := s.actual.Spec
	if !hasCopiedLimits(s) || !retainsLess(want, have) && !losesCompaction(want, have) {
		return want, nil
	}
	want.Retention, want.Compaction = have.Retention, have.Compaction
	return want, newProblem(v1alpha1.ReasonDrifted,
		"the spec could remove copied records, so the promoted stream keeps retention %s and compaction %s until you edit spec.retention or spec.compaction",
		formatRetention(have.Retention), formatCompaction(have.Compaction))
}

// retainsLess reports whether want can remove a record that have retains.
func retainsLess(want, have admin.StreamSpec) bool {
	trimsAt := func(r admin.Retention) int64 {
		if r.OnFull == string(v1alpha1.RetentionRejectNew) {
			return 0
		}
		return r.MaxBytes
	}
	w, h := want.Compaction, have.Compaction
	return lower(int64(want.Retention.MaxAge), int64(have.Retention.MaxAge)) || lower(trimsAt(want.Retention), trimsAt(have.Retention)) ||
		want.Retention.Compact && !have.Retention.Compact ||
		w.Enabled && (!h.Enabled || w.MinLag < h.MinLag || w.TombstoneLifetime < h.TombstoneLifetime)
}

// lower compares two limits, where 0 means none.
func lower(want, have int64) bool { return want > 0 && (have == 0 || want < have) }
