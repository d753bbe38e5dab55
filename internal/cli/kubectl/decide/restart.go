package decide

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

// AnnotationRestart records the time of the last restart request. Setting it in spec.podTemplate makes all pods
// outdated, so the operator performs a normal rolling update.
const AnnotationRestart = "felix.dev/restarted-at"

// Restart returns the change that requests a rolling restart, or a *Refusal if b is paused or hibernated.
func Restart(b *v1alpha1.FelixBroker, now time.Time) (Change, error) {
	switch stateOf(b) {
	case v1alpha1.StatePaused:
		return Change{}, refuse("run 'kubectl felix resume' first", "cannot restart: %s/%s is paused", b.Namespace, b.Name)
	case v1alpha1.StateHibernated:
		return Change{}, refuse("run 'kubectl felix wake' first", "cannot restart: %s/%s is hibernated", b.Namespace, b.Name)
	default:
	}
	message := fmt.Sprintf("requested a rolling restart of %s/%s", b.Namespace, b.Name)
	switch b.Spec.UpdateStrategy.Type {
	case v1alpha1.UpdateOnDelete:
		message += "; updateStrategy is OnDelete, so you must delete the pods, one at a time, each when all brokers are ready and in sync"
	case v1alpha1.UpdateSupervised:
		message += "; updateStrategy is Supervised, so you must delete the metadata leader's pod to finish"
	default:
	}
	return Change{
		Patch:   specPatch(map[string]any{"podTemplate": map[string]any{"annotations": map[string]any{AnnotationRestart: now.UTC().Format(time.RFC3339)}}}),
		Message: message,
	}, nil
}

// Restarted reports the progress of the restart whose AnnotationRestart value is requestedAt. It counts the pods itself,
// because the status may predate the StatefulSet's update.
func Restarted(b *v1alpha1.FelixBroker, pods []corev1.Pod, requestedAt string) (progress string, done bool, err error) {
	if b.Spec.PodTemplate == nil || b.Spec.PodTemplate.Annotations[AnnotationRestart] != requestedAt {
		return "", false, refuse("", "the annotation %s in spec.podTemplate was changed during the restart", AnnotationRestart)
	}
	restarted := 0
	for _, p := range pods {
		if isPodReady(p) && p.Annotations[AnnotationRestart] == requestedAt {
			restarted++
		}
	}
	progress = fmt.Sprintf("%d of %d brokers are restarted and ready", restarted, Replicas(b))
	if b.Status.ObservedGeneration < b.Generation {
		return progress, false, nil
	}
	c := meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionProgressing)
	switch {
	case c == nil || c.Reason == v1alpha1.ReasonComplete:
	case c.Status == metav1.ConditionFalse:
		return progress, false, refuse("", "the restart has stalled: %s: %s", c.Reason, c.Message)
	default:
		return progress + ": " + c.Message, false, nil
	}
	return progress, restarted >= int(Replicas(b)), nil
}
