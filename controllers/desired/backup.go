package desired

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

// BackupContainer is the container that creates the backup. With retention, it is an init container.
const BackupContainer = "create"

// BackupName returns the name of the backup CronJob.
func BackupName(b *v1alpha1.FelixBroker) string { return b.Name + "-backup" }

// RestoreName returns the name of the restore Job.
func RestoreName(b *v1alpha1.FelixBroker) string { return b.Name + "-restore" }

// JobSelector selects the backup and restore Jobs and their pods. No Service or disruption budget selects those pods.
func JobSelector(b *v1alpha1.FelixBroker) map[string]string {
	l := Labels(b)
	l[LabelComponent] = "backup"
	return l
}

// BackupBlocked returns why no backup may start, or "". A backup of a partly restored cluster would become the newest
// one and could expire the backup that is being restored.
func BackupBlocked(b *v1alpha1.FelixBroker) string {
	switch {
	case b.Spec.Backup == nil:
		return "spec.backup is not set"
	case b.Spec.State == v1alpha1.StateHibernated:
		return "the brokers are hibernated"
	case b.Restoring():
		return "spec.restore has not completed"
	case b.Status.ClusterID == "":
		return "the cluster has not been bootstrapped"
	}
	return ""
}

// BackupCronJob returns the CronJob for spec.backup, which must be set.
func BackupCronJob(b *v1alpha1.FelixBroker) *batchv1.CronJob {
	s := b.Spec.Backup
	create, keep := []string{serverNameFlag(b)}, []string{}
	for _, name := range s.Exclude {
		create = append(create, "--exclude="+name)
	}
	if n := s.Retention.Keep; n > 0 {
		keep = append(keep, "--keep="+strconv.Itoa(int(n)))
	}
	if d := duration(s.Retention.KeepWithin); d != "" {
		keep = append(keep, "--keep-within="+d)
	}
	steps := []jobStep{{BackupContainer, create}}
	if len(keep) > 0 {
		steps = append(steps, jobStep{"prune", keep})
	}
	return &batchv1.CronJob{
		TypeMeta:   metav1.TypeMeta{APIVersion: "batch/v1", Kind: "CronJob"},
		ObjectMeta: owned(b, BackupName(b)),
		Spec: batchv1.CronJobSpec{
			Schedule: s.Schedule, TimeZone: new("Etc/UTC"), ConcurrencyPolicy: batchv1.ForbidConcurrent,
			Suspend:     new(s.Suspend || BackupBlocked(b) != ""),
			JobTemplate: jobTemplate(b, jobPod(b, &s.Destination, s.Resources, steps...), 2),
		},
	}
}

// RestoreJob returns the Job for spec.restore, which must be set. Each retry continues the previous attempt.
func RestoreJob(b *v1alpha1.FelixBroker) *batchv1.Job {
	s := b.Spec.Restore
	step := jobStep{"restore", []string{serverNameFlag(b)}}
	if s.Backup != "" {
		step.flags = append(step.flags, "--backup="+s.Backup)
	}
	if s.Until != "" {
		step.flags = append(step.flags, "--until="+s.Until)
	}
	t := jobTemplate(b, jobPod(b, &s.Source, s.Resources, step), 6)
	job := &batchv1.Job{TypeMeta: metav1.TypeMeta{APIVersion: "batch/v1", Kind: "Job"}, ObjectMeta: owned(b, RestoreName(b)), Spec: t.Spec}
	job.Labels, job.Annotations = t.Labels, t.Annotations
	return job
}

// serverNameFlag verifies brokers by a pod's name, as the operator does. A user's certificate may lack the admin Service.
func serverNameFlag(b *v1alpha1.FelixBroker) string {
	return "--server-name=" + PodHost(b, PodName(b, 0))
}

// jobTemplate annotates the Job with a hash of its pod. Jobs are immutable, so an outdated one has to be replaced.
func jobTemplate(b *v1alpha1.FelixBroker, pod *corev1.PodTemplateSpec, retries int32) batchv1.JobTemplateSpec {
	encoded, _ := pod.Marshal() // deterministic, and cannot fail for this type
	sum := sha256.Sum256(encoded)
	return batchv1.JobTemplateSpec{
		ObjectMeta: metav1.ObjectMeta{Labels: JobSelector(b), Annotations: map[string]string{AnnotationConfigHash: hex.EncodeToString(sum[:8])}},
		Spec:       batchv1.JobSpec{BackoffLimit: &retries, Template: *pod},
	}
}
