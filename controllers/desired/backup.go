package desired

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

// BackupContainer is the name of the container that creates the backup. It is an init container if backup retention is
// configured.
const BackupContainer = "create"

// AnnotationRestored on a broker's PVC records a completed restore. Its value is the result of RestoreRecord.
const AnnotationRestored = "felix.dev/restored"

// defaultJobTimeout is the default of spec.backup.timeout and spec.restore.timeout.
const defaultJobTimeout = 24 * time.Hour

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
// backup, and retention could then delete the backup that is being restored.
func BackupBlocked(b *v1alpha1.FelixBroker) string {
	if b.Spec.Backup == nil {
		return "spec.backup is not set"
	}
	return copyBlocked(b)
}

// copyBlocked returns why streams can be copied neither from nor to the cluster, or "".
func copyBlocked(b *v1alpha1.FelixBroker) string {
	switch {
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
	if d := formatDuration(s.Retention.KeepWithin); d != "" {
		keep = append(keep, "--keep-within="+d)
	}
	steps := []jobStep{{BackupContainer, create}}
	if len(keep) > 0 {
		steps = append(steps, jobStep{"prune", keep})
	}
	return &batchv1.CronJob{
		TypeMeta:   metav1.TypeMeta{APIVersion: "batch/v1", Kind: "CronJob"},
		ObjectMeta: ownedMeta(b, BackupName(b)),
		Spec: batchv1.CronJobSpec{
			Schedule: s.Schedule, TimeZone: new("Etc/UTC"), ConcurrencyPolicy: batchv1.ForbidConcurrent,
			Suspend:     new(s.Suspend || BackupBlocked(b) != ""),
			JobTemplate: jobTemplate(b, backupSettings(s), 2, steps...),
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
	t := jobTemplate(b, restoreSettings(s), 6, step)
	job := &batchv1.Job{TypeMeta: metav1.TypeMeta{APIVersion: "batch/v1", Kind: "Job"}, ObjectMeta: ownedMeta(b, RestoreName(b)), Spec: t.Spec}
	job.Labels, job.Annotations = t.Labels, t.Annotations
	return job
}

// RestoreRecord returns a value that identifies the cluster and the backup that spec.restore selects. spec.restore must
// be set. The cluster ID is included because a PVC can be recreated with its annotations and an empty volume.
func RestoreRecord(b *v1alpha1.FelixBroker) string {
	s := b.Spec.Restore
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", s.Source.URL, s.Backup, s.Until))
	return b.Status.ClusterID + "/" + hex.EncodeToString(sum[:8])
}

func backupSettings(s *v1alpha1.Backup) jobSettings {
	return jobSettings{field: "backup", location: &s.Destination, resources: s.Resources, timeout: s.Timeout.Duration, overrides: s.PodTemplate}
}

func restoreSettings(s *v1alpha1.Restore) jobSettings {
	return jobSettings{field: "restore", location: &s.Source, resources: s.Resources, timeout: s.Timeout.Duration, overrides: s.PodTemplate}
}

// jobProblems returns a Problem for each ignored podTemplate override of the backup, restore and mirror pods.
func jobProblems(b *v1alpha1.FelixBroker) []Problem {
	var backup, restore, mirror []Problem
	if s := b.Spec.Backup; s != nil {
		_, backup = overriddenJobPod(b, backupSettings(s))
	}
	if s := b.Spec.Restore; s != nil {
		_, restore = overriddenJobPod(b, restoreSettings(s))
	}
	if b.Spec.Mirror != nil {
		_, mirror = overriddenMirrorPod(b)
	}
	return slices.Concat(backup, restore, mirror)
}

// serverNameFlag returns the flag that makes a Job verify the brokers' certificate against a pod's DNS name, as the
// operator does. A user-provided certificate may not cover the admin Service's name.
func serverNameFlag(b *v1alpha1.FelixBroker) string {
	return "--server-name=" + PodHost(b, PodName(b, 0))
}

// jobTemplate returns a Job template that is annotated with a hash of the pod and the timeout. Jobs are immutable, so
// the controller uses the hash to find outdated Jobs and replace them.
func jobTemplate(b *v1alpha1.FelixBroker, s jobSettings, retries int32, steps ...jobStep) batchv1.JobTemplateSpec {
	pod := jobPod(b, s, steps...)
	encoded, _ := pod.Marshal() // deterministic, and cannot fail for this type
	sum := sha256.Sum256(append(encoded, formatDuration(metav1.Duration{Duration: s.timeout})...))
	deadline := int64(cmp.Or(s.timeout, defaultJobTimeout) / time.Second)
	return batchv1.JobTemplateSpec{
		ObjectMeta: metav1.ObjectMeta{Labels: JobSelector(b), Annotations: map[string]string{AnnotationConfigHash: hex.EncodeToString(sum[:8])}},
		Spec:       batchv1.JobSpec{BackoffLimit: &retries, ActiveDeadlineSeconds: &deadline, Template: *pod},
	}
}
