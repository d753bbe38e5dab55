package felixbroker

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

func withBackup(b *v1alpha1.FelixBroker) {
	b.Spec.Backup = &v1alpha1.Backup{Schedule: "@daily", Destination: v1alpha1.BackupLocation{URL: "s3://bucket/fx"}}
}

func (b *fixture) reconcileWith(change func(*v1alpha1.FelixBrokerSpec)) {
	b.Helper()
	broker := b.broker()
	change(&broker.Spec)
	testkit.Must(b, b.api.Update(b.Context(), broker))
	b.reconcile()
	b.reconcile()
}

func (b *fixture) hasObject(name string, into client.Object) bool {
	b.Helper()
	err := b.api.Get(b.Context(), client.ObjectKey{Namespace: "ns", Name: name}, into)
	testkit.Must(b, client.IgnoreNotFound(err))
	return err == nil
}

func (b *fixture) finishJob(name string, result batchv1.JobConditionType) {
	b.Helper()
	var job batchv1.Job
	b.read(name, &job)
	job.Status.CompletionTime = new(metav1.NewTime(b.clock.Now()))
	job.Status.Conditions = []batchv1.JobCondition{{Type: result, Status: corev1.ConditionTrue, Message: "out of retries"}}
	testkit.Must(b, b.api.Status().Update(b.Context(), &job))
	b.reconcile()
	b.reconcile()
}

// startBackup creates a Job as the CronJob controller does.
func (b *fixture) startBackup(name string) *batchv1.Job {
	b.Helper()
	var cron batchv1.CronJob
	b.read("fx-backup", &cron)
	job := &batchv1.Job{ObjectMeta: cron.Spec.JobTemplate.ObjectMeta, Spec: cron.Spec.JobTemplate.Spec}
	job.Namespace, job.Name, job.CreationTimestamp = "ns", name, metav1.NewTime(b.clock.Now())
	job.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(&cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))}
	testkit.Must(b, b.api.Create(b.Context(), job))
	return job
}

func TestBackupStatusFollowsJobs(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(withBackup))
	b.ready()
	var cron batchv1.CronJob
	b.read("fx-backup", &cron)
	start := func(name string) *batchv1.Job {
		job := b.startBackup(name)
		b.reconcileAfter(5 * time.Minute) // the Job has no pod, so only polling finds it
		return job
	}
	expect := func(success, stale bool, failure string) {
		t.Helper()
		b.reconcile()
		s := b.broker().Status.Backup
		if s.LastSuccessTime.IsZero() == success || s.Stale != stale || s.Error != failure {
			t.Fatalf("status.backup = %+v", s)
		}
		if (testutil.ToFloat64(b.r.metrics.backupStale) == 1) != stale || (testutil.ToFloat64(b.r.metrics.backupTime) > 0) != success {
			t.Fatalf("the metrics disagree with %+v", s)
		}
	}
	expect(false, false, "")
	b.finishJob(start("a").Name, batchv1.JobFailed)
	b.clock.SetTime(b.clock.Now().Add(27 * time.Hour))
	expect(false, true, "Job a: out of retries")
	job := start("b")
	b.finishJob(job.Name, batchv1.JobComplete)
	testkit.Must(t, b.api.Delete(t.Context(), job))
	expect(true, false, "")
	stuck := start("c")
	b.clock.SetTime(b.clock.Now().Add(27 * time.Hour))
	expect(true, true, "")

	b.read(stuck.Name, stuck)
	b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.Backup.Destination.CredentialsSecret = "corrected" })
	if b.hasObject(stuck.Name, stuck) {
		t.Error("an outdated Job that never started still blocks the schedule")
	}
	b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.Backup = nil })
	if b.hasObject(cron.Name, &cron) || b.broker().Status.Backup != nil || testutil.CollectAndCount(b.r.metrics.backupStale) > 0 {
		t.Error("the CronJob, status or metric outlives spec.backup")
	}
}

func TestRestoreRunsOnceAndSuspendsBackups(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(withBackup, func(b *v1alpha1.FelixBroker) {
		b.Spec.Restore = &v1alpha1.Restore{Source: b.Spec.Backup.Destination}
	}))
	var job batchv1.Job
	expect := func(phase v1alpha1.OperationPhase, hasJob bool) {
		t.Helper()
		for range 3 {
			b.reconcile()
		}
		var cron batchv1.CronJob
		b.read("fx-backup", &cron)
		if s := b.broker().Status.Restore; s.Phase != phase || b.hasObject("fx-restore", &job) != hasJob || *cron.Spec.Suspend == (phase == v1alpha1.OperationCompleted) {
			t.Fatalf("status.restore = %+v, suspended = %t; want %s, Job %t", s, *cron.Spec.Suspend, phase, hasJob)
		}
	}
	expect(v1alpha1.OperationPending, false)
	b.populate()
	expect(v1alpha1.OperationRunning, true)
	b.wantCondition(v1alpha1.ConditionProgressing, "True", v1alpha1.ReasonRestoring)
	b.finishJob(job.Name, batchv1.JobFailed)
	expect(v1alpha1.OperationFailed, true)
	b.wantCondition(v1alpha1.ConditionProgressing, "False", v1alpha1.ReasonFailed)
	b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.Restore.Backup = "older" })
	expect(v1alpha1.OperationRunning, true)
	b.finishJob(job.Name, batchv1.JobComplete)
	testkit.Must(t, b.api.Delete(t.Context(), &job))
	b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.Restore.Backup = "another" })
	expect(v1alpha1.OperationCompleted, false)
}

func TestOnlyAnAcceptedRecoveryReachesTheBrokers(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.ready()
	id := b.broker().Status.ClusterID
	request := func(r v1alpha1.Recovery, phase v1alpha1.OperationPhase, message string) {
		t.Helper()
		b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.Recovery = &r })
		var config corev1.ConfigMap
		b.read("fx-config", &config)
		s, configured := b.broker().Status.Recovery, strings.Contains(config.Data["felix.yaml"], "survivor: ")
		if s.Phase != phase || !strings.Contains(s.Message, message) || configured != (phase == v1alpha1.OperationRunning) {
			t.Fatalf("status.recovery = %+v, configured = %t", s, configured)
		}
	}
	request(v1alpha1.Recovery{ClusterID: id, Survivor: "fx-0"}, v1alpha1.OperationFailed, "has not lost quorum")
	sim := b.world.Sim(b.key)
	sim.Stop("fx-1")
	sim.Stop("fx-2")
	sim.Step()
	request(v1alpha1.Recovery{ClusterID: id, Survivor: "fx-0"}, v1alpha1.OperationFailed, "has not lost quorum")
	request(v1alpha1.Recovery{ClusterID: "other", Survivor: "fx-0"}, v1alpha1.OperationFailed, "does not match")
	for _, pod := range []string{"fx-3", "fx-00", "other-0", "fx"} {
		request(v1alpha1.Recovery{ClusterID: id, Survivor: pod}, v1alpha1.OperationFailed, "is not a pod")
	}
	sim.SetUnreachable(true)
	request(v1alpha1.Recovery{ClusterID: id, Survivor: "fx-0"}, v1alpha1.OperationFailed, "could not be queried")
	sim.SetUnreachable(false)
	request(v1alpha1.Recovery{ClusterID: id, Survivor: "fx-0", Attempt: 1}, v1alpha1.OperationRunning, "restarting all brokers")

	set := b.set()
	set.Status.UpdateRevision, set.Status.ObservedGeneration = "r2", set.Generation
	testkit.Must(t, b.api.Status().Update(t.Context(), set))
	b.reconcile()
	for _, pod := range []string{"fx-0", "fx-1", "fx-2"} {
		if b.hasObject(pod, &corev1.Pod{}) || !b.hasObject("data-"+pod, &corev1.PersistentVolumeClaim{}) {
			t.Errorf("%s was not restarted on its volume", pod)
		}
	}
}
