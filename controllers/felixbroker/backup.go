package felixbroker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/status"
)

// reconcileJobs manages the backup CronJob and the restore Job. They are polled and not watched, so the operator needs
// no permission on them unless a FelixBroker uses backups.
func (r *Reconciler) reconcileJobs(ctx context.Context, b *v1alpha1.FelixBroker, o *outcome) (err error) {
	restoreRemoved := b.Spec.Restore == nil && b.Status.Restore != nil
	if b.Spec.Backup == nil && b.Status.Backup == nil && !b.Restoring() && !restoreRemoved {
		return nil
	}
	cron := &batchv1.CronJob{}
	if err := r.cfg.Live.Get(ctx, client.ObjectKey{Namespace: b.Namespace, Name: desired.BackupName(b)}, cron); client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("read the backup CronJob: %w", err)
	}
	if o.jobs, err = r.observeJobs(ctx, b, cron); err != nil || b.Spec.State == v1alpha1.StatePaused {
		return err
	}
	return errors.Join(r.scheduleBackups(ctx, b, cron, o.jobs), r.runRestore(ctx, b, o.jobs.Restore))
}

// observeJobs ignores Jobs that remain from a deleted FelixBroker of the same name.
func (r *Reconciler) observeJobs(ctx context.Context, b *v1alpha1.FelixBroker, cron *batchv1.CronJob) (*status.Jobs, error) {
	var jobs batchv1.JobList
	var pods corev1.PodList
	selected := []client.ListOption{client.InNamespace(b.Namespace), client.MatchingLabels(desired.JobSelector(b))}
	if err := errors.Join(r.cfg.Live.List(ctx, &jobs, selected...), r.cfg.Client.List(ctx, &pods, selected...)); err != nil {
		return nil, fmt.Errorf("list backup and restore Jobs: %w", err)
	}
	seen := &status.Jobs{Scheduled: metav1.IsControlledBy(cron, b)}
	for i := range jobs.Items {
		switch job := status.JobOf(&jobs.Items[i], pods.Items); {
		case metav1.IsControlledBy(job, b):
			seen.Restore = &job
		case seen.Scheduled && metav1.IsControlledBy(job, cron):
			seen.Backups = append(seen.Backups, job)
		}
	}
	slices.SortStableFunc(seen.Backups, func(x, y status.Job) int { return x.CreationTimestamp.Compare(y.CreationTimestamp.Time) })
	return seen, nil
}

func (r *Reconciler) scheduleBackups(ctx context.Context, b *v1alpha1.FelixBroker, cron *batchv1.CronJob, jobs *status.Jobs) error {
	if b.Spec.Backup == nil {
		if jobs.Scheduled {
			return r.deleteWithPods(ctx, cron)
		}
		return nil
	}
	wanted := desired.BackupCronJob(b)
	_, err := r.apply(ctx, b, wanted)
	for _, job := range jobs.Backups {
		// A Job that cannot start, for example with a misspelled Secret, would block the corrected schedule forever.
		if job.Phase == v1alpha1.OperationPending && err == nil && outdated(job, &wanted.Spec.JobTemplate) {
			err = r.deleteWithPods(ctx, job.Job)
		}
	}
	return err
}

func (r *Reconciler) runRestore(ctx context.Context, b *v1alpha1.FelixBroker, job *status.Job) error {
	switch {
	case job == nil:
		// Shards are placed when they are restored, so all brokers must have joined.
		if b.Restoring() && meta.IsStatusConditionTrue(b.Status.Conditions, v1alpha1.ConditionHealthy) {
			_, err := r.apply(ctx, b, desired.RestoreJob(b))
			return err
		}
	case b.Spec.Restore == nil, job.Phase != v1alpha1.OperationCompleted && outdated(job, desired.RestoreJob(b)):
		return r.deleteWithPods(ctx, job.Job)
	}
	return nil
}

func outdated(job, wanted metav1.Object) bool {
	return job.GetAnnotations()[desired.AnnotationConfigHash] != wanted.GetAnnotations()[desired.AnnotationConfigHash]
}

// deleteWithPods deletes in the foreground, so a replacement cannot start before the old pods have terminated.
func (r *Reconciler) deleteWithPods(ctx context.Context, object client.Object) error {
	if object.GetDeletionTimestamp() != nil {
		return nil
	}
	err := r.cfg.Client.Delete(ctx, object, client.PropagationPolicy(metav1.DeletePropagationForeground), client.Preconditions{UID: new(object.GetUID())})
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("delete %s: %w", object.GetName(), err)
	}
	return nil
}
