package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

// Jobs are the backup and restore Jobs of a FelixBroker.
type Jobs struct {
	// Scheduled reports whether the backup CronJob exists.
	Scheduled bool
	// Backups are the backup Jobs, oldest first.
	Backups []Job
	// Restore is nil if there is no restore Job.
	Restore *Job
	// RestoredEarlier reports whether the PVCs record that spec.restore has completed.
	RestoredEarlier bool
	// RefusedBackup is why the CronJob cannot create a Job, or "".
	RefusedBackup string
}

// Job is a Job with the state derived from its conditions and pods.
type Job struct {
	*batchv1.Job

	Phase v1alpha1.OperationPhase
	// Problem is why the last attempt failed or cannot start. It is empty for a completed Job.
	Problem string
	// HasPod reports whether a pod is pending, running or successful.
	HasPod bool
	// LastPodTime is when the newest pod was created. It is zero if there is none.
	LastPodTime time.Time
}

// JobOf returns the state of job. It ignores the pods of other Jobs.
func JobOf(job *batchv1.Job, pods []corev1.Pod) Job {
	j := Job{Job: job, Phase: v1alpha1.OperationPending}
	var newest time.Time
	for i := range pods {
		p := &pods[i]
		if !metav1.IsControlledBy(p, job) {
			continue
		}
		j.HasPod = j.HasPod || p.Status.Phase != corev1.PodFailed
		if p.CreationTimestamp.After(j.LastPodTime) {
			j.LastPodTime = p.CreationTimestamp.Time
		}
		running := func(c corev1.ContainerStatus) bool { return c.State.Running != nil }
		if p.Status.Phase == corev1.PodRunning || p.Status.Phase == corev1.PodSucceeded || slices.ContainsFunc(p.Status.InitContainerStatuses, running) {
			j.Phase = v1alpha1.OperationRunning
		}
		if problem := podProblem(p); problem != "" && !p.CreationTimestamp.Time.Before(newest) {
			j.Problem, newest = problem, p.CreationTimestamp.Time
		}
	}
	for _, c := range job.Status.Conditions {
		switch {
		case c.Status != corev1.ConditionTrue:
		case c.Type == batchv1.JobComplete:
			j.Phase, j.Problem = v1alpha1.OperationCompleted, ""
		case c.Type == batchv1.JobFailed && c.Reason == batchv1.JobReasonDeadlineExceeded:
			j.Phase, j.Problem = v1alpha1.OperationFailed, withCause("the Job exceeded its timeout", j.Problem)
		case c.Type == batchv1.JobFailed:
			j.Phase, j.Problem = v1alpha1.OperationFailed, cmp.Or(j.Problem, c.Message, c.Reason)
		}
	}
	return j
}

func podProblem(p *corev1.Pod) string {
	containers := slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses)
	for i := range containers {
		switch s := containers[i].State; {
		case s.Terminated != nil && s.Terminated.ExitCode != 0:
			// The termination message is the end of the container's log. Skip the progress lines before the error.
			if _, text, ok := strings.Cut("\n"+s.Terminated.Message, "\nfelix: "); ok {
				return strings.Join(strings.Fields(text), " ")
			}
			return fmt.Sprintf("container %s exited with code %d (%s)", containers[i].Name, s.Terminated.ExitCode, s.Terminated.Reason)
		case s.Waiting != nil && s.Waiting.Message != "":
			return s.Waiting.Reason + ": " + s.Waiting.Message
		}
	}
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			return "the pod cannot be scheduled: " + c.Message
		}
	}
	return p.Status.Message
}

// backupStatus returns status.backup, which keeps the last successful backup after that backup's Job is deleted. If
// spec.backup is removed, status.backup remains until the CronJob is deleted, because the operator would otherwise stop
// looking for the CronJob.
func backupStatus(b *v1alpha1.FelixBroker, o *Observation) *v1alpha1.BackupStatus {
	s := b.Status.Backup.DeepCopy()
	if b.Spec.Backup == nil {
		if o.Jobs != nil && !o.Jobs.Scheduled {
			return nil
		}
		return s
	}
	if s == nil {
		s = &v1alpha1.BackupStatus{EnabledTime: metav1.NewTime(o.Now.UTC().Truncate(time.Second))}
	}
	for _, j := range cmp.Or(o.Jobs, &Jobs{}).Backups {
		switch done := j.Status.CompletionTime; {
		case j.Phase == v1alpha1.OperationCompleted && done != nil && !done.Before(&s.LastSuccessTime):
			s.LastSuccessTime, s.Error = *done, ""
		case j.Problem != "" && (j.Phase != v1alpha1.OperationFailed || !j.CreationTimestamp.Before(&s.LastSuccessTime)):
			s.Error = sanitizeMessage("Job " + j.Name + ": " + j.Problem)
		}
	}
	if o.Jobs != nil && o.Jobs.RefusedBackup != "" {
		s.Error = sanitizeMessage("CronJob " + desired.BackupName(b) + ": " + o.Jobs.RefusedBackup)
	}
	since := s.LastSuccessTime
	if since.IsZero() {
		since = s.EnabledTime
	}
	s.Stale = b.Spec.State != v1alpha1.StateHibernated && o.Now.Sub(since.Time) > b.Spec.Backup.StaleAfter.Duration
	return s
}

// restoreStatus returns status.restore. The phase Completed is final, so deleting the Job does not repeat the restore.
func restoreStatus(b *v1alpha1.FelixBroker, o *Observation) *v1alpha1.OperationStatus {
	switch {
	case o.Jobs != nil && o.Jobs.Restore == nil && b.Spec.Restore == nil:
		return nil
	case o.Jobs == nil || !b.Restoring():
		return b.Status.Restore.DeepCopy()
	case o.Jobs.Restore == nil && o.Jobs.RestoredEarlier:
		return newOperationStatus(v1alpha1.OperationCompleted, "the restore was not repeated, because an earlier FelixBroker completed it on these volumes")
	case o.Jobs.Restore == nil:
		return newOperationStatus(v1alpha1.OperationPending, "the restore starts when the brokers are healthy")
	}
	switch j := o.Jobs.Restore; {
	case j.Phase == v1alpha1.OperationCompleted:
		return newOperationStatus(j.Phase, "the log of Job "+j.Name+" lists the restored streams")
	case j.Phase == v1alpha1.OperationFailed:
		return newOperationStatus(j.Phase, "the restore failed; to retry, correct spec.restore or delete Job "+j.Name+": "+j.Problem)
	case j.Problem != "":
		return newOperationStatus(v1alpha1.OperationRunning, "Job "+j.Name+" is retrying: "+j.Problem)
	default:
		return newOperationStatus(v1alpha1.OperationRunning, "Job "+j.Name+" is restoring streams")
	}
}

// withRestoreProgress replaces the Progressing reason Complete with Restoring or Failed until a restore has succeeded.
func withRestoreProgress(progress conditionState, b *v1alpha1.FelixBroker, o *Observation) conditionState {
	switch s := restoreStatus(b, o); {
	case !b.Restoring() || s == nil || s.Phase == v1alpha1.OperationCompleted || progress.reason != v1alpha1.ReasonComplete:
		return progress
	case s.Phase == v1alpha1.OperationFailed:
		return stateFalse(v1alpha1.ReasonFailed, s.Message)
	default:
		return stateTrue(v1alpha1.ReasonRestoring, s.Message)
	}
}

func newOperationStatus(phase v1alpha1.OperationPhase, message string) *v1alpha1.OperationStatus {
	return &v1alpha1.OperationStatus{Phase: phase, Message: sanitizeMessage(message)}
}
