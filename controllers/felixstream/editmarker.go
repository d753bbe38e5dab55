package felixstream

import (
	"context"
	"fmt"
	"strings"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
)

// From an edit of the spec until the brokers confirm it, status.applied is "edited:ADDING:CONFIRMED". CONFIRMED is the
// previous value. ADDING identifies the last spec for which the operator requested more shards, if any. Part of the edit
// may be in effect, so a return to the confirmed spec is a change, not drift.
const editMarker = "edited:"

// isConfirmed reports whether the brokers have confirmed the current spec, and it has not been edited since.
func isConfirmed(s *v1alpha1.FelixStream) bool {
	return s.Status.Applied == appliedHash(s) || s.Status.Applied == standbyHash(s)
}

// isEdited reports whether the spec has an unconfirmed edit. It is false for a spec that an earlier release of the
// operator failed to apply, so that an upgrade does not apply part of it.
func isEdited(s *v1alpha1.FelixStream) bool {
	return strings.HasPrefix(s.Status.Applied, editMarker) || s.Status.ObservedGeneration != s.Generation && !isConfirmed(s)
}

func splitApplied(s *v1alpha1.FelixStream) (adding, confirmed string) {
	confirmed, edited := strings.CutPrefix(s.Status.Applied, editMarker)
	if edited {
		adding, confirmed, _ = strings.Cut(confirmed, ":")
	}
	return adding, confirmed
}

func withEditMarker(s *v1alpha1.FelixStream, addsShards bool) string {
	adding, confirmed := splitApplied(s)
	if addsShards {
		adding = shortHash(appliedHash(s))
	}
	return editMarker + adding + ":" + confirmed
}

// pendingAddition describes an incomplete addition of shards that the operator requested for an earlier spec, or returns
// "". The brokers would complete it together with the other settings of that spec.
func pendingAddition(s *snapshot) string {
	if adding, _ := splitApplied(s.stream); s.actual.PendingShards == 0 || adding == "" || adding == shortHash(appliedHash(s.stream)) {
		return ""
	}
	return fmt.Sprintf("a pending increase to %d shards", s.actual.PendingShards)
}

// recordEdit stores the marker before an update is sent, because a rollback can replace the operator during the request.
func (r *Reconciler) recordEdit(ctx context.Context, s *snapshot, d decision) error {
	if d.call != callUpdate || !isEdited(s.stream) {
		return nil
	}
	marked := withEditMarker(s.stream, d.change.Shards != nil && *d.change.Shards > s.actual.Spec.Shards)
	if marked == s.stream.Status.Applied {
		return nil
	}
	before := r.kind.object(s.stream)
	s.stream.Status.Applied = marked
	if err := r.cfg.Client.Status().Patch(ctx, r.kind.object(s.stream), client.MergeFrom(before), client.FieldOwner(fieldManager)); err != nil {
		return fmt.Errorf("felixstream: record the edit of %s: %w", s.stream.Name, err)
	}
	return nil
}
