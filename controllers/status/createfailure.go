package status

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

// Refusal returns why Kubernetes refused to create a pod or Job for owner. It selects the newest of the given
// FailedCreate events about owner, ignoring those before the since time. It returns "" if there is none.
func Refusal(events []corev1.Event, kind string, owner metav1.Object, since time.Time) (message string) {
	newest := since.Truncate(time.Second) // event timestamps have a precision of one second
	for i := range events {
		e := &events[i]
		at := slices.MaxFunc([]time.Time{e.LastTimestamp.Time, e.EventTime.Time}, time.Time.Compare)
		if e.Series != nil {
			at = e.Series.LastObservedTime.Time
		}
		if involved := &e.InvolvedObject; involved.Kind == kind && involved.Name == owner.GetName() && involved.UID == owner.GetUID() && !at.Before(newest) {
			message, newest = strings.TrimPrefix(e.Message, "(combined from similar events): "), at
		}
	}
	return message
}

// explainRefusedPods reports why the StatefulSet cannot create a pod, in the conditions that would otherwise show only
// the symptoms.
func explainRefusedPods(states map[string]conditionState, o *Observation) {
	if o.RefusedPods == "" {
		return
	}
	switch states[v1alpha1.ConditionProgressing].reason {
	case v1alpha1.ReasonPaused, v1alpha1.ReasonDeleting, v1alpha1.ReasonNameConflict, v1alpha1.ReasonFailed:
	// Do not replace these reasons, because their messages explain how to save the data.
	case v1alpha1.ReasonClaimTerminating, v1alpha1.ReasonClaimMissing, v1alpha1.ReasonClaimLost:
	default:
		states[v1alpha1.ConditionProgressing] = stateFalse(v1alpha1.ReasonPodRefused, "the StatefulSet cannot create a pod: "+o.RefusedPods)
	}
	// The PVC is probably pending because of the missing pod: most StorageClasses provision a volume only once its pod
	// exists.
	if states[v1alpha1.ConditionStorageReady].reason == v1alpha1.ReasonClaimPending {
		states[v1alpha1.ConditionStorageReady] = stateFalse(v1alpha1.ReasonClaimPending, "a PVC is not bound, and the StatefulSet cannot create a pod: "+o.RefusedPods)
	}
}
