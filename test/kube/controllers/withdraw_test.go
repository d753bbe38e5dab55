//go:build controllers

package controllers

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"felix.dev/felix/api/v1alpha1"
)

func TestNewPVCsUseChangedClassAndLowerSize(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	was := l.uids(b)
	l.edit(b, func(b *v1alpha1.FelixBroker) {
		b.Spec.Replicas, b.Spec.Storage.StorageClassName, b.Spec.Storage.Size = new(int32(4)), new(fixed), resource.MustParse("512Mi")
	})
	l.settledAt(b, 4)
	l.until(b, "StorageReady=False/ClaimOutdated", "Healthy=True")
	spec := l.claim("data-fx-3").Spec
	if class, size := *spec.StorageClassName, spec.Resources.Requests.Storage().String(); class != fixed || size != "512Mi" {
		t.Errorf("the new PVC requests %s of %s, want 512Mi of %s", size, class, fixed)
	}
	if gone := changed(was, l.uids(b)); len(gone) > 0 {
		t.Errorf("replaced pods: %v, want none", gone)
	}
}

func TestInfeasibleExpansionIsWithdrawn(t *testing.T) {
	const name = "data-fx-0"
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	resize := func(size, want string) {
		l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.Storage.Size = resource.MustParse(size) })
		l.eventually("the PVC's request follows the spec", func() error {
			if got := l.claim(name).Spec.Resources.Requests[corev1.ResourceStorage]; got.String() != want {
				return fmt.Errorf("%s requests %s, want %s", name, &got, want)
			}
			return nil
		})
	}
	l.pods.HoldClaim(name, true)
	resize("2Ti", "2Ti")
	claim := l.claim(name)
	claim.Status.AllocatedResourceStatuses = map[corev1.ResourceName]corev1.ClaimResourceStatus{
		corev1.ResourceStorage: corev1.PersistentVolumeClaimControllerResizeInfeasible,
	}
	l.must(l.client.Status().Update(l.Context(), claim))
	resize("1Gi", "1025Mi")
	l.until(b, "StorageReady=True")
	l.settled(b)
}
