package felixbroker

import (
	"context"
	"fmt"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/plan"
)

const (
	// How long the result of a relay pool's access check is reused.
	accessAllowedTTL = time.Minute
	accessDeniedTTL  = 10 * time.Second
	// maxAccessStreams limits the cost of an access check. The check is skipped in a namespace with more FelixStreams.
	maxAccessStreams = 100
)

// accessCheck is the cached result of upstreamDenied.
type accessCheck struct {
	denied    bool
	expiresAt time.Time
}

// checkUpstreamAccess marks a relay pool unhealthy if RBAC denies the pool access to every upstream stream.
func (r *Reconciler) checkUpstreamAccess(ctx context.Context, b *v1alpha1.FelixBroker, o *outcome) error {
	check, now := r.accessChecks.get(b.UID), r.cfg.Clock.Now()
	if !now.Before(check.expiresAt) {
		denied, err := r.upstreamDenied(ctx, b)
		// Ignore Forbidden, because a custom operator role may not allow the access check.
		if err != nil && !apierrors.IsForbidden(err) {
			return fmt.Errorf("check the relays' permissions: %w", err)
		}
		check = accessCheck{denied: denied, expiresAt: now.Add(accessAllowedTTL)}
		if denied {
			check.expiresAt = now.Add(accessDeniedTTL)
		}
		r.accessChecks.set(b.UID, check)
	}
	if check.denied {
		o.plan.Waits = append(o.plan.Waits, plan.Wait{
			Condition: v1alpha1.ConditionHealthy, Reason: v1alpha1.ReasonUpstreamTrouble, Stopped: true,
			Message: "ServiceAccount " + b.Name + " lacks the subscribe and publish verbs on felixstreams.felix.dev, so the upstream rejects the relays; " +
				"grant them in a Role, as in config/samples/access-relays.yaml",
		})
	}
	return nil
}

// upstreamDenied reports whether the namespace has FelixStreams and the pool's ServiceAccount may use none of them. It
// returns false if there are more than maxAccessStreams FelixStreams.
func (r *Reconciler) upstreamDenied(ctx context.Context, b *v1alpha1.FelixBroker) (bool, error) {
	var streams v1alpha1.FelixStreamList
	if err := r.cfg.Client.List(ctx, &streams, client.InNamespace(b.Namespace)); err != nil || len(streams.Items) > maxAccessStreams {
		return false, err
	}
	for i := range streams.Items {
		for _, verb := range []string{"subscribe", "publish", "read"} {
			review := &authorizationv1.LocalSubjectAccessReview{
				ObjectMeta: metav1.ObjectMeta{Namespace: b.Namespace},
				Spec: authorizationv1.SubjectAccessReviewSpec{
					User:   "system:serviceaccount:" + b.Namespace + ":" + b.Name,
					Groups: []string{"system:serviceaccounts", "system:serviceaccounts:" + b.Namespace, "system:authenticated"},
					ResourceAttributes: &authorizationv1.ResourceAttributes{
						Namespace: b.Namespace, Verb: verb, Group: v1alpha1.GroupVersion.Group, Resource: "felixstreams", Name: streams.Items[i].Name,
					},
				},
			}
			if err := r.cfg.Client.Create(ctx, review); err != nil || review.Status.Allowed {
				return false, err
			}
		}
	}
	return len(streams.Items) > 0, nil
}
