package felixbroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/status"
)

// jobsPollKey is the key in pollState.readAt that records when the Jobs were last read.
const jobsPollKey = "Jobs"

// reconcileJobs manages the backup CronJob and the restore Job. Jobs are polled instead of watched, so the operator
// needs no permission on Jobs unless a FelixBroker uses backups. The Jobs' pods are watched, so a starting Job is still
// noticed.
func (r *Reconciler) reconcileJobs(ctx context.Context, b *v1alpha1.FelixBroker, o *outcome) (err error) {
	restoreRemoved := b.Spec.Restore == nil && b.Status.Restore != nil
	if b.Spec.Backup == nil && b.Status.Backup == nil && !b.Restoring() && !restoreRemoved {
		return nil
	}
	var pods corev1.PodList
	if err := r.cfg.Client.List(ctx, &pods, client.InNamespace(b.Namespace), client.MatchingLabels(desired.JobSelector(b))); err != nil {
		return fmt.Errorf("list backup and restore pods: %w", err)
	}
	p, versions, paused := r.pollStateOf(b), podVersions(pods.Items), b.Spec.State == v1alpha1.StatePaused
	applied := paused || b.Spec.Backup != nil && !restoreRemoved && r.applied.matches(b.UID, desired.BackupCronJob(b))
	if applied && p.jobPodVersions == versions && r.readRecently(b, jobsPollKey, idlePolls) {
		return nil
	}
	delete(p.readAt, jobsPollKey)
	cron := &batchv1.CronJob{}
	if err := r.cfg.Live.Get(ctx, client.ObjectKey{Namespace: b.Namespace, Name: desired.BackupName(b)}, cron); client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("read the backup CronJob: %w", err)
	}
	if o.jobs, err = r.observeJobs(ctx, b, cron, pods.Items); err != nil {
		return err
	}
	if !b.Restoring() && !slices.ContainsFunc(o.jobs.Backups, isUnfinished) {
		p.jobPodVersions = versions
		r.markRead(b, jobsPollKey)
	}
	if paused {
		return nil
	}
	return errors.Join(r.scheduleBackups(ctx, b, cron, o.jobs), r.runRestore(ctx, b, o.jobs))
}

func podVersions(pods []corev1.Pod) string {
	versions := make([]string, len(pods))
	for i := range pods {
		versions[i] = pods[i].Name + "@" + pods[i].ResourceVersion
	}
	slices.Sort(versions)
	return strings.Join(versions, " ")
}

func isUnfinished(job status.Job) bool {
	return job.Phase == v1alpha1.OperationPending || job.Phase == v1alpha1.OperationRunning
}

// observeJobs reads b's backup and restore Jobs, ignoring those left by a deleted FelixBroker of the same name.
func (r *Reconciler) observeJobs(ctx context.Context, b *v1alpha1.FelixBroker, cron *batchv1.CronJob, pods []corev1.Pod) (_ *status.Jobs, err error) {
	var jobs batchv1.JobList
	if err := r.cfg.Live.List(ctx, &jobs, client.InNamespace(b.Namespace), client.MatchingLabels(desired.JobSelector(b))); err != nil {
		return nil, fmt.Errorf("list backup and restore Jobs: %w", err)
	}
	observed := &status.Jobs{Scheduled: metav1.IsControlledBy(cron, b)}
	for i := range jobs.Items {
		job := status.JobOf(&jobs.Items[i], pods)
		if isUnfinished(job) && !job.HasPod {
			failure, err := r.findCreateFailure(ctx, "Job", job.Job, job.LastPodTime)
			if err != nil {
				return nil, err
			}
			job.Problem = cmp.Or(failure, job.Problem)
		}
		switch {
		case metav1.IsControlledBy(job, b):
			observed.Restore = &job
		case observed.Scheduled && metav1.IsControlledBy(job, cron):
			observed.Backups = append(observed.Backups, job)
		}
	}
	slices.SortStableFunc(observed.Backups, func(x, y status.Job) int { return x.CreationTimestamp.Compare(y.CreationTimestamp.Time) })
	if s := b.Status.Backup; observed.Scheduled && s != nil && s.Stale {
		var since time.Time
		if n := len(observed.Backups); n > 0 {
			since = observed.Backups[n-1].CreationTimestamp.Add(time.Second)
		}
		observed.RefusedBackup, err = r.findCreateFailure(ctx, "CronJob", cron, since)
	}
	if err == nil && b.Restoring() {
		observed.RestoredEarlier, err = r.restoredEarlier(ctx, b)
	}
	if err != nil {
		return nil, err
	}
	return observed, nil
}

func (r *Reconciler) scheduleBackups(ctx context.Context, b *v1alpha1.FelixBroker, cron *batchv1.CronJob, jobs *status.Jobs) error {
	if b.Spec.Backup == nil {
		if jobs.Scheduled {
			return r.deleteWithPods(ctx, cron)
		}
		return nil
	}
	wanted := desired.BackupCronJob(b)
	var err error
	if !jobs.Scheduled || cron.DeletionTimestamp != nil || !r.isApplied(b, wanted, cron) {
		_, err = r.apply(ctx, b, wanted)
	}
	for _, job := range jobs.Backups {
		// Delete a pending Job that was created from an older spec. If it cannot start, for example because of a
		// misspelled Secret name, it would block all later backups.
		if job.Phase == v1alpha1.OperationPending && err == nil && isOutdated(job, &wanted.Spec.JobTemplate) {
			err = r.deleteWithPods(ctx, job.Job)
		}
	}
	return err
}

func isOutdated(job, wanted metav1.Object) bool {
	return job.GetAnnotations()[desired.AnnotationConfigHash] != wanted.GetAnnotations()[desired.AnnotationConfigHash]
}

// deleteWithPods deletes an object with foreground propagation, so that a replacement cannot start before the old pods
// have terminated.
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
