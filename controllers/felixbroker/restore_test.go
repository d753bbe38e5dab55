package felixbroker

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/internal/testkit"
)

func withRestore(b *v1alpha1.FelixBroker) {
	b.Spec.Restore = &v1alpha1.Restore{Source: v1alpha1.BackupLocation{URL: "s3://bucket/fx"}}
}

// recreated deletes the FelixBroker. It returns a fixture with its PVCs and a new FelixBroker of the same name.
func (b *fixture) recreated(change func(*v1alpha1.FelixBroker)) *fixture {
	b.Helper()
	testkit.Must(b, b.api.Delete(b.Context(), b.broker()))
	b.reconcile()
	next := newFixture(b.T, interceptor.Funcs{}, newBroker(withRestore, change, func(b *v1alpha1.FelixBroker) { b.UID = "second" }))
	next.reconcile()
	next.populate()
	var claims corev1.PersistentVolumeClaimList
	testkit.Must(b, b.api.List(b.Context(), &claims))
	for i := range claims.Items {
		var claim corev1.PersistentVolumeClaim
		next.read(claims.Items[i].Name, &claim)
		claim.Annotations = claims.Items[i].Annotations
		testkit.Must(b, next.api.Update(b.Context(), &claim))
	}
	return next
}

func TestCompletedRestoreIsNotRepeatedOverRetainedVolumes(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	same := func(*v1alpha1.FelixBroker) {}
	complete := func(b *fixture) { b.finishJob("fx-restore", batchv1.JobComplete) }
	older := func(b *v1alpha1.FelixBroker) { b.Spec.Restore.Backup = "older" }
	for name, c := range map[string]struct {
		before   func(*fixture)
		manifest func(*v1alpha1.FelixBroker)
		runs     bool
	}{
		"same manifest": {before: complete, manifest: same},
		"manifest edited after the restore": {manifest: older, before: func(b *fixture) {
			complete(b)
			b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.Restore.Backup = "older" })
		}},
		"completion not observed before the deletion": {manifest: same, before: func(b *fixture) {
			var job batchv1.Job
			b.read("fx-restore", &job)
			job.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue}}
			testkit.Must(b, b.api.Status().Update(b.Context(), &job))
		}},
		"incomplete restore": {before: func(*fixture) {}, manifest: same, runs: true},
		"another backup":     {before: complete, manifest: older, runs: true},
		"annotations from another cluster's volumes": {manifest: same, runs: true, before: func(b *fixture) {
			complete(b)
			broker := b.broker()
			patch := client.MergeFrom(broker.DeepCopy())
			broker.Status.ClusterID = "other"
			testkit.Must(b, b.api.Status().Patch(b.Context(), broker, patch))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newFixture(t, interceptor.Funcs{}, newBroker(withRestore))
			b.reconcile()
			b.populate()
			b.reconcile()
			b.reconcile()
			c.before(b)
			b = b.recreated(c.manifest)
			for range 3 {
				b.reconcile()
			}
			broker := b.broker()
			if runs := b.hasObject(desired.RestoreName(broker), &batchv1.Job{}); runs != c.runs || broker.Restoring() != c.runs {
				t.Errorf("restore Job exists: %t, want %t; status.restore = %+v", runs, c.runs, broker.Status.Restore)
			}
		})
	}
}
