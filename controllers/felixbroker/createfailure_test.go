package felixbroker

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

const overQuota = "is forbidden: exceeded quota: compute, requested: limits.memory=1Gi"

// refuse records the event of a Kubernetes controller that cannot create an object's pod or Job.
func (b *fixture) refuse(kind, name string) {
	b.Helper()
	testkit.Must(b, b.api.Create(b.Context(), &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: "ns", GenerateName: name},
		InvolvedObject: corev1.ObjectReference{Kind: kind, Namespace: "ns", Name: name},
		Reason:         "FailedCreate", Message: "Error creating: " + overQuota, LastTimestamp: metav1.NewTime(b.clock.Now()),
	}))
}

func (b *fixture) reconcileAfter(d time.Duration) {
	b.Helper()
	b.clock.SetTime(b.clock.Now().Add(d))
	b.reconcile()
}

func TestRefusedBrokerPodsAppearInStatus(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	expect := func(condition string, refused bool) {
		t.Helper()
		c := meta.FindStatusCondition(b.broker().Status.Conditions, condition)
		if strings.Contains(c.Message, overQuota) != refused || refused && c.Status != metav1.ConditionFalse {
			t.Errorf("%s is %+v; want the admission message: %t", condition, c, refused)
		}
	}
	b.reconcile()
	b.claim(0)
	var claim corev1.PersistentVolumeClaim
	b.read("data-fx-0", &claim)
	claim.Status = corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimPending}
	testkit.Must(t, b.api.Status().Update(t.Context(), &claim))
	b.refuse("StatefulSet", "other")
	b.reconcileAfter(time.Minute)
	expect(v1alpha1.ConditionProgressing, false)

	b.refuse("StatefulSet", "fx")
	b.reconcileAfter(time.Minute)
	expect(v1alpha1.ConditionProgressing, true)
	expect(v1alpha1.ConditionStorageReady, true)

	testkit.Must(t, b.api.Delete(t.Context(), &claim))
	b.populate()
	b.reconcileAfter(time.Minute)
	expect(v1alpha1.ConditionProgressing, false)

	// The event outlives the quota, and must not be blamed for a pod that is missing later.
	testkit.Must(t, b.api.Delete(t.Context(), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "fx-2"}}))
	b.reconcileAfter(time.Minute)
	expect(v1alpha1.ConditionProgressing, false)
}

func TestRefusedJobPodsAppearInStatus(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(withBackup, withRestore))
	b.reconcile()
	b.populate()
	b.reconcile()
	b.reconcile()
	b.refuse("Job", "fx-restore")
	b.reconcile()
	if s := b.broker().Status.Restore; !strings.Contains(s.Message, overQuota) {
		t.Errorf("status.restore = %+v", s)
	}
	b.finishJob("fx-restore", batchv1.JobComplete)

	b.refuse("CronJob", "fx-backup")
	b.reconcileAfter(27 * time.Hour)
	b.reconcileAfter(time.Hour)
	if s := b.broker().Status.Backup; !strings.HasPrefix(s.Error, "CronJob fx-backup: ") || !strings.Contains(s.Error, overQuota) {
		t.Errorf("with a refused Job, status.backup = %+v", s)
	}
	b.startBackup("a")
	b.refuse("Job", "a")
	b.reconcileAfter(time.Hour)
	if s := b.broker().Status.Backup; !strings.HasPrefix(s.Error, "Job a: ") || !strings.Contains(s.Error, overQuota) {
		t.Errorf("with a refused pod, status.backup = %+v", s)
	}
	b.finishJob("a", batchv1.JobComplete)
	if s := b.broker().Status.Backup; s.Error != "" {
		t.Errorf("after a success, status.backup = %+v", s)
	}
}
