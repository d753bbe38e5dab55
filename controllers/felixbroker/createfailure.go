package felixbroker

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/status"
)

// findCreateFailure returns why Kubernetes could not create a pod or Job for owner since the given time, or "". StatefulSets,
// Jobs and CronJobs report admission errors only in events.
func (r *Reconciler) findCreateFailure(ctx context.Context, kind string, owner client.Object, since time.Time) (string, error) {
	var events corev1.EventList
	err := r.cfg.Live.List(ctx, &events, client.InNamespace(owner.GetNamespace()), client.MatchingFields{"reason": "FailedCreate"})
	// Ignore Forbidden, because a custom operator role may not allow listing events.
	if err != nil && !apierrors.IsForbidden(err) {
		return "", fmt.Errorf("list the events of %s %s: %w", kind, owner.GetName(), err)
	}
	return status.Refusal(events.Items, kind, owner, since), nil
}

// podCreateFailure returns why Kubernetes could not create the StatefulSet's missing pods, or "".
func (r *Reconciler) podCreateFailure(ctx context.Context, b *v1alpha1.FelixBroker, s *snapshot) (string, error) {
	p := r.pollStateOf(b)
	if s.set == nil {
		return "", nil
	}
	var existing int32
	for i := range s.pods {
		if ordinalOf(b.Name, s.pods[i].Name) < s.replicas() {
			existing++
		}
	}
	if existing == s.replicas() {
		p.podsExistedAt = r.cfg.Clock.Now()
		return "", nil
	}
	return r.findCreateFailure(ctx, "StatefulSet", s.set, p.podsExistedAt)
}
