//go:build controllers

package controllers

import (
	"fmt"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

// The test environment has no Job controller, so the test reports the Job's events and completion.
func TestRestoreReportsRefusalAndIsRecordedOnPVCs(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker(func(b *v1alpha1.FelixBroker) {
		b.Spec.Restore = &v1alpha1.Restore{Source: v1alpha1.BackupLocation{URL: "s3://bucket"}}
	}))
	var job batchv1.Job
	l.eventually("the restore Job", func() error {
		return l.client.Get(t.Context(), client.ObjectKey{Namespace: l.namespace, Name: desired.RestoreName(b)}, &job)
	})
	now := metav1.Now()
	l.must(l.client.Create(t.Context(), &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: l.namespace, Name: "refused"},
		InvolvedObject: corev1.ObjectReference{Kind: "Job", Namespace: l.namespace, Name: job.Name, UID: job.UID},
		Reason:         "FailedCreate", Message: "exceeded quota", LastTimestamp: now,
	}))
	l.eventually("the admission message", func() error {
		if s := l.read(b).Status.Restore; s == nil || !strings.Contains(s.Message, "exceeded quota") {
			return fmt.Errorf("status.restore = %+v", s)
		}
		return nil
	})
	job.Status = batchv1.JobStatus{StartTime: &now, CompletionTime: &now, Succeeded: 1, Conditions: []batchv1.JobCondition{
		{Type: batchv1.JobSuccessCriteriaMet, Status: corev1.ConditionTrue}, {Type: batchv1.JobComplete, Status: corev1.ConditionTrue},
	}}
	l.must(l.client.Status().Update(t.Context(), &job))
	l.eventually("the record of the restore", func() error {
		var claim corev1.PersistentVolumeClaim
		l.must(l.client.Get(t.Context(), client.ObjectKey{Namespace: l.namespace, Name: "data-fx-2"}, &claim))
		if claim.Annotations[desired.AnnotationRestored] != desired.RestoreRecord(l.read(b)) {
			return fmt.Errorf("annotations: %v", claim.Annotations)
		}
		return nil
	})
}
