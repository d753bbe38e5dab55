package plan

import (
	"fmt"
	"strings"

	"felix.dev/felix/api/v1alpha1"
)

// expandStorage expands PVCs to the desired size and never shrinks them. It runs during other operations too, because a
// broker with a full disk cannot recover until its volume grows. Once all PVCs request the new size, it recreates the
// StatefulSet without restarting pods, because the volume claim template is immutable.
func (v *view) expandStorage() decision {
	size := v.want.StorageSize
	if size == nil {
		return decision{}
	}
	var r decision
	var notExpandable, expanding []string
	for _, ordinal := range v.ordinals() {
		c := v.claim(ordinal)
		switch {
		case c == nil || c.Lost != "" || c.Terminating:
		case c.Requested.Cmp(*size) < 0 && !c.Expandable:
			notExpandable = append(notExpandable, c.Name)
		case c.Capacity.IsZero():
			if c.Requested.Cmp(*size) < 0 {
				continue // an unbound PVC cannot be resized
			}
			r.addWaits(storageWait(v1alpha1.ReasonClaimPending, "PVC %s is not bound yet: %s", c.Name, firstNonEmpty(c.Problem, "waiting for a volume to be provisioned")))
		case c.Requested.Cmp(*size) < 0:
			r.addActions(ResizeClaim{Claim: c.Name, UID: c.UID, To: *size})
			expanding = append(expanding, c.Name)
		case c.Capacity.Cmp(c.Requested) < 0:
			w := storageWait(v1alpha1.ReasonResizing, "PVC %s is expanding from %s to %s", c.Name, c.Capacity.String(), c.Requested.String())
			if c.Problem != "" {
				w.Message += ": " + c.Problem
			}
			r.addWaits(w)
		}
	}
	if len(notExpandable) > 0 {
		w := storageWait(v1alpha1.ReasonClassCannotExpand, "cannot resize PVCs to %s because their StorageClass does not allow volume expansion: %s",
			size.String(), strings.Join(notExpandable, ", "))
		w.Stopped = true
		r.waits = append([]Wait{w}, r.waits...)
		return r
	}
	if len(expanding) > 0 {
		w := storageWait(v1alpha1.ReasonResizing, "expanding PVCs to %s: %s", size.String(), strings.Join(expanding, ", "))
		r.addWaits(w, w.forCondition(v1alpha1.ConditionProgressing))
		return r
	}
	if len(v.terminatingClaims()) > 0 { // terminating PVCs cannot grow, so the template update must wait
		return r
	}
	return v.updateClaimTemplate(r)
}

// updateClaimTemplate adds an action to r that recreates the StatefulSet if its PVC template is below the desired size.
func (v *view) updateClaimTemplate(r decision) decision {
	current, size := v.StatefulSet.ClaimSize, v.want.StorageSize
	if current == nil || current.Cmp(*size) == 0 {
		return r
	}
	if current.Cmp(*size) > 0 {
		w := storageWait(v1alpha1.ReasonInvalid, "the StatefulSet's volume claim template requests %s, and volumes cannot shrink to %s", current.String(), size.String())
		w.Stopped = true
		r.addWaits(w)
		return r
	}
	w := storageWait(v1alpha1.ReasonResizing, "the StatefulSet will be recreated with a volume claim template of %s", size.String())
	r.addWaits(w)
	// Wait while a pod is missing or terminating, because pods are not recreated without a StatefulSet.
	for _, ordinal := range v.ordinals() {
		if p := v.pods[ordinal]; p == nil || !p.Terminating.IsZero() {
			return r
		}
	}
	if v.StatefulSet.Synced && len(v.podsFrom(v.replicas())) == 0 {
		r.addActions(RecreateStatefulSet{Why: fmt.Sprintf("its immutable volume claim template requests %s instead of %s", current.String(), size.String())})
	}
	return r
}

func storageWait(reason, format string, args ...any) Wait {
	return waitFor(reason, format, args...).forCondition(v1alpha1.ConditionStorageReady)
}
