package felixbroker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/status"
)

func (r *Reconciler) runRestore(ctx context.Context, b *v1alpha1.FelixBroker, jobs *status.Jobs) error {
	switch job := jobs.Restore; {
	case job == nil:
		// Start the restore Job only when the cluster is healthy. Shards are assigned to brokers as they are restored,
		// so all brokers must have joined.
		if b.Restoring() && !jobs.RestoredEarlier && brokersHealthy(b) {
			_, err := r.apply(ctx, b, desired.RestoreJob(b))
			return err
		}
	case b.Spec.Restore == nil, job.Phase != v1alpha1.OperationCompleted && isOutdated(job, desired.RestoreJob(b)):
		return r.deleteWithPods(ctx, job.Job)
	}
	return nil
}

func (r *Reconciler) dataClaims(ctx context.Context, b *v1alpha1.FelixBroker) ([]corev1.PersistentVolumeClaim, error) {
	var claims corev1.PersistentVolumeClaimList
	if err := r.cfg.Client.List(ctx, &claims, client.InNamespace(b.Namespace), client.MatchingLabels(desired.Selector(b))); err != nil {
		return nil, fmt.Errorf("list PVCs: %w", err)
	}
	return slices.DeleteFunc(claims.Items, func(c corev1.PersistentVolumeClaim) bool { return claimOrdinal(b, c.Name) < 0 }), nil
}

// restoredEarlier reports whether the PVCs record that this cluster has completed spec.restore.
func (r *Reconciler) restoredEarlier(ctx context.Context, b *v1alpha1.FelixBroker) (bool, error) {
	claims, err := r.dataClaims(ctx, b)
	return slices.ContainsFunc(claims, func(c corev1.PersistentVolumeClaim) bool {
		return c.Annotations[desired.AnnotationRestored] == desired.RestoreRecord(b)
	}), err
}

// recordRestore annotates the PVCs once spec.restore has completed. Unlike the status, the PVCs outlive the
// FelixBroker, so a recreated FelixBroker does not restore again.
func (r *Reconciler) recordRestore(ctx context.Context, b *v1alpha1.FelixBroker) error {
	if b.Spec.Restore == nil || b.Restoring() || b.Status.ClusterID == "" {
		return nil
	}
	claims, err := r.dataClaims(ctx, b)
	record := desired.RestoreRecord(b)
	for i := range claims {
		claim := &claims[i]
		if claim.Annotations[desired.AnnotationRestored] == record {
			continue
		}
		patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"annotations":{%q:%q}}}`, claim.UID, desired.AnnotationRestored, record)
		if failed := r.cfg.Client.Patch(ctx, claim, client.RawPatch(types.MergePatchType, patch), client.FieldOwner(fieldManager)); client.IgnoreNotFound(failed) != nil {
			err = errors.Join(err, fmt.Errorf("record the restore on PVC %s: %w", claim.Name, failed))
		}
	}
	return err
}

// recordRestoreBeforeDeletion is like recordRestore, but also detects a Job that completed after the last status write.
func (r *Reconciler) recordRestoreBeforeDeletion(ctx context.Context, b *v1alpha1.FelixBroker) error {
	if !b.Restoring() {
		return r.recordRestore(ctx, b)
	}
	var job batchv1.Job
	err := r.cfg.Live.Get(ctx, client.ObjectKey{Namespace: b.Namespace, Name: desired.RestoreName(b)}, &job)
	if client.IgnoreNotFound(err) != nil && !apierrors.IsForbidden(err) {
		return fmt.Errorf("read the restore Job: %w", err)
	}
	if !metav1.IsControlledBy(&job, b) || status.JobOf(&job, nil).Phase != v1alpha1.OperationCompleted {
		return nil
	}
	completed := b.DeepCopy()
	completed.Status.Restore = &v1alpha1.OperationStatus{Phase: v1alpha1.OperationCompleted}
	return r.recordRestore(ctx, completed)
}

// brokersHealthy reports whether the Healthy condition is True, or False only because the budget is rejected.
func brokersHealthy(b *v1alpha1.FelixBroker) bool {
	c := meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionHealthy)
	return c != nil && (c.Status == metav1.ConditionTrue || c.Reason == v1alpha1.ReasonBudgetNotApplied)
}
