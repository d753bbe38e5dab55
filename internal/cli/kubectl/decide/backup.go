package decide

import (
	"fmt"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

// BackupJob returns a Job for a manual run of the backup CronJob. The CronJob owns the Job, so the CronJob's history
// limits apply to it.
func BackupJob(b *v1alpha1.FelixBroker, cron *batchv1.CronJob, suffix string) (*batchv1.Job, error) {
	if !metav1.IsControlledBy(cron, b) {
		return nil, refuse("", "CronJob %s does not belong to FelixBroker %s", cron.Name, b.Name)
	}
	t := cron.Spec.JobTemplate.DeepCopy()
	job := &batchv1.Job{TypeMeta: metav1.TypeMeta{APIVersion: "batch/v1", Kind: "Job"}, ObjectMeta: t.ObjectMeta, Spec: t.Spec}
	job.Namespace, job.Name = cron.Namespace, cron.Name+"-"+suffix
	job.OwnerReferences = []metav1.OwnerReference{{APIVersion: "batch/v1", Kind: "CronJob", Name: cron.Name, UID: cron.UID, Controller: new(true)}}
	metav1.SetMetaDataAnnotation(&job.ObjectMeta, "cronjob.kubernetes.io/instantiate", "manual")
	return job, nil
}

// BackupProgress reports whether a backup Job has completed. It returns an error if the Job has failed.
func BackupProgress(b *v1alpha1.FelixBroker, job *batchv1.Job) (progress string, done bool, err error) {
	progress = "Job " + job.Name
	if s := b.Status.Backup; s != nil && strings.HasPrefix(s.Error, progress+":") {
		progress = s.Error
	}
	for _, c := range job.Status.Conditions {
		switch {
		case c.Status != corev1.ConditionTrue:
		case c.Type == batchv1.JobComplete:
			return "", true, nil
		case c.Type == batchv1.JobFailed:
			return "", false, fmt.Errorf("the backup failed (%s): %s", c.Reason, progress)
		}
	}
	return "waiting for " + progress, false, nil
}
