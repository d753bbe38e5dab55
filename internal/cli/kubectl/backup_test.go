package kubectl

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

// configureBackup sets spec.backup and completes every Job with result.
func (w *testEnv) configureBackup(result batchv1.JobConditionType) {
	b := broker()
	b.Spec.Backup = &v1alpha1.Backup{Schedule: "@daily", Destination: v1alpha1.BackupLocation{URL: "s3://bucket"}}
	w.put(b, desired.BackupCronJob(b))
	w.JobStatus.Conditions = []batchv1.JobCondition{{Type: result, Status: corev1.ConditionTrue, Reason: "BackoffLimitExceeded"}}
}

func TestBackupReportsFailures(t *testing.T) {
	w := newTestEnv(t)
	w.configureBackup(batchv1.JobFailed)
	w.fails("the backup failed (BackoffLimitExceeded): Job felix-backup-", "backup")
	w.ok("backup", "--no-wait")
	b := w.broker()
	b.Spec.Restore = &v1alpha1.Restore{}
	w.put(b)
	w.fails("spec.restore has not completed", "backup")
	w.put(broker())
	w.fails("spec.backup is not set", "backup")
}
