//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	felixv1 "felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

// A quota refuses an expansion and a scale-up. Both are withdrawn without a restart, and a refused pod blocks no rollout.
func TestRefusedChangesAreWithdrawn(t *testing.T) {
	long(t)
	b := fresh(t, "felix-e2e-quota")
	pods := b.podIDs(t)
	quota := &corev1.ResourceQuota{
		ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: "team"},
		Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{
			corev1.ResourcePods: resource.MustParse("3"), corev1.ResourceRequestsStorage: resource.MustParse("10Gi"),
		}},
	}
	testkit.Must(t, kube.Create(suiteCtx, quota))
	eventually(t, time.Minute, "the quota is enforced", func(ctx context.Context) error {
		err := kube.get(ctx, b.namespace, quota.Name, quota)
		if err == nil && len(quota.Status.Used) != len(quota.Spec.Hard) {
			err = fmt.Errorf("usage is %v", quota.Status.Used)
		}
		return err
	})

	b.patch(t, `{"spec":{"storage":{"size":"2Ti"}}}`)
	b.awaitReason(t, felixv1.ConditionProgressing, felixv1.ReasonFailed)
	b.patch(t, `{"spec":{"storage":{"size":"2Gi"}}}`)
	measured("mistyped size corrected", b.settled(t, 3, 2*time.Minute))

	b.patch(t, `{"spec":{"replicas":5,"voters":5,"storage":{"storageClassName":"mistyped"}}}`)
	b.awaitReason(t, felixv1.ConditionProgressing, felixv1.ReasonPodRefused)
	b.patch(t, `{"spec":{"replicas":3,"voters":null,"storage":{"storageClassName":null}}}`)
	measured("refused scale-up withdrawn", b.settled(t, 3, time.Minute))
	b.requireNoRestarts(t, pods)

	b.patch(t, `{"spec":{"replicas":4}}`)
	b.touch(t)
	eventually(t, 4*time.Minute, "the rollout finishes without the fourth pod", func(ctx context.Context) error {
		fb, err := b.get(ctx)
		if err != nil {
			return err
		}
		if n := b.replaced(t, pods); n != 3 || fb.Status.UpdatedReplicas != 3 {
			return fmt.Errorf("%d pods replaced and %d updated, want 3", n, fb.Status.UpdatedReplicas)
		}
		return nil
	})
	testkit.Must(t, kube.Delete(suiteCtx, quota))
	b.settled(t, 4, 3*time.Minute)
}
