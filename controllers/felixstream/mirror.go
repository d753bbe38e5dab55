package felixstream

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/status"
)

// awaitsMirror reports whether the FelixBroker's mirror is responsible for creating the stream. The source's streams
// are not consulted, because the same manifest may reach the source later. A stream that existed before is never
// recreated, because a resync deletes a stream before it creates the standby.
func awaitsMirror(s *snapshot) bool {
	m := s.broker.Spec.Mirror
	return m != nil && (!m.CreateStreams || s.stream.Status.StreamID != "") && !wireName(s.stream).IsCache() &&
		(len(m.Streams) == 0 || slices.Contains(m.Streams, s.stream.WireName().String()))
}

// decideStandby returns the decision for a standby, whose settings and groups only the mirror may change.
func decideStandby(s *snapshot, d decision) decision {
	want, unresolvable := targetSpec(s.stream, s.actual.Spec)
	_, diffs := diffSpec(want, s.actual.Spec)
	if difference := cmp.Or(unresolvable, strings.Join(diffs, "; ")); difference != "" {
		d.settingsProblem = newProblem(v1alpha1.ReasonStandby, "a standby keeps its source's settings until it is promoted: it has %s", difference)
	}
	d.groups = &status.GroupsObservation{Problem: newProblem(v1alpha1.ReasonStandby, "a standby keeps its source's consumer groups until it is promoted")}
	return d
}

// isNewlyPromoted reports whether a writable stream without an owner is the standby that the FelixStream has observed
// or waited for. Any other stream is subject to adoptionPolicy.
func isNewlyPromoted(s *snapshot) bool {
	ready := meta.FindStatusCondition(s.stream.Status.Conditions, v1alpha1.ConditionReady)
	// A resync changes the incarnation, possibly between two reconciles.
	expected := s.stream.Status.StreamID != "" || ready != nil && ready.Reason == v1alpha1.ReasonAwaitingMirror
	return expected && s.actual.Mirror.Peer != "" && s.actual.Spec.Owner == admin.Owner{}
}
