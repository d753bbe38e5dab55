package status

import (
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

// Finalization returns status.format, and reports whether the operator should finalize the upgrade now. The conditions
// must have been computed from the same observation o.
//
// The finalize delay starts when a rollout is first complete and healthy. If the cluster later becomes unhealthy,
// finalization waits until it recovers, but the delay does not restart. Otherwise routine evictions could prevent
// finalization forever.
func Finalization(b *v1alpha1.FelixBroker, o *Observation, conditions []metav1.Condition) (_ *v1alpha1.FormatStatus, due bool) {
	switch {
	case b.IsRelay():
		return nil, false
	case o.Cluster == nil:
		return b.Status.Format.DeepCopy(), false
	case o.Cluster.Format == nil: // the responding broker runs a release that does not support finalization
		return nil, false
	}
	versions := o.Cluster.Format
	s := &v1alpha1.FormatStatus{Finalized: int32(versions.Finalized), Supported: int32(versions.Supported)}
	if s.Finalized >= s.Supported {
		return s, false
	}
	if previous := b.Status.Format; previous != nil && previous.Supported == s.Supported && o.StatefulSet != nil && previous.Revision == o.StatefulSet.UpdateRevision {
		s.RolledOutTime, s.Revision = previous.RolledOutTime, previous.Revision
	}
	obstacle := finalizeObstacle(b, o, conditions)
	if obstacle == "" && s.RolledOutTime.IsZero() {
		s.RolledOutTime, s.Revision = metav1.NewTime(o.Now.Truncate(time.Second)), o.StatefulSet.UpdateRevision
	}
	delay, automatic := finalizeDelay(&b.Spec.UpdateStrategy)
	if automatic && !s.RolledOutTime.IsZero() {
		s.FinalizeTime = metav1.NewTime(s.RolledOutTime.Add(delay).Truncate(time.Second))
	}
	switch {
	case obstacle != "":
		s.Message = truncateTo(obstacle, 1024)
	case !automatic:
		s.Message = "spec.updateStrategy.finalize is Manual; run 'kubectl felix finalize' when you no longer need to roll back"
	default:
		s.Message = "you can roll back until the operator finalizes the upgrade at " + s.FinalizeTime.UTC().Format(time.RFC3339)
		due = !o.Now.Before(s.FinalizeTime.Time)
	}
	return s, due
}

// finalizeObstacle returns why the rollout does not count as complete and healthy, or "".
func finalizeObstacle(b *v1alpha1.FelixBroker, o *Observation, conditions []metav1.Condition) string {
	progress := meta.FindStatusCondition(conditions, v1alpha1.ConditionProgressing)
	switch {
	case b.Spec.State == v1alpha1.StatePaused || b.Spec.State == v1alpha1.StateHibernated:
		return "spec.state is " + string(b.Spec.State)
	case len(o.Cluster.Format.Blockers) > 0:
		return strings.Join(o.Cluster.Format.Blockers, ", ")
	case o.StatefulSet == nil || !o.StatefulSet.Synced || int(countUpdatedPods(o)) != len(o.Pods),
		progress == nil || progress.Reason != v1alpha1.ReasonComplete:
		return "waiting for the rollout or another operation to complete"
	case !meta.IsStatusConditionTrue(conditions, v1alpha1.ConditionHealthy):
		return "waiting for the brokers to be healthy"
	}
	return ""
}

func finalizeDelay(s *v1alpha1.UpdateStrategy) (delay time.Duration, automatic bool) {
	switch {
	case s.Finalize == v1alpha1.FinalizeManual:
		return 0, false
	case s.Finalize == v1alpha1.FinalizeImmediate:
		return 0, true
	case s.FinalizeDelay != nil:
		return s.FinalizeDelay.Duration, true
	}
	return v1alpha1.DefaultFinalizeDelay, true
}
