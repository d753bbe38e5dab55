package felixbroker

import (
	"context"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

// singleBrokerFixture returns a ready FelixBroker with one pod and one PVC.
func singleBrokerFixture(t *testing.T) *fixture {
	t.Helper()
	one := new(int32(1))
	b := newFixture(t, interceptor.Funcs{}, newBroker(func(b *brokerObject) {
		b.Spec.Replicas, b.Spec.Voters, b.Spec.Quorum = one, one, &v1alpha1.Quorum{ReplicationFactor: one}
	}))
	b.world.Sim(b.key).Configure(1, 2, 1)
	b.ready()
	return b
}

// terminateClaim deletes the PVC of fx-0, which a finalizer keeps as it would under a running pod.
func (b *fixture) terminateClaim() *corev1.PersistentVolumeClaim {
	b.Helper()
	claim := &corev1.PersistentVolumeClaim{}
	b.read("data-fx-0", claim)
	claim.Finalizers = []string{"kubernetes.io/pvc-protection"}
	b.must(b.api.Update(b.Context(), claim))
	b.must(b.api.Delete(b.Context(), claim))
	b.read("data-fx-0", claim)
	return claim
}

// releaseClaim lets a terminating PVC disappear.
func (b *fixture) releaseClaim(claim *corev1.PersistentVolumeClaim) {
	b.Helper()
	claim.Finalizers = nil
	b.must(b.api.Update(b.Context(), claim))
}

func retainedVolume() *corev1.PersistentVolume {
	return &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: "pv-0"},
		Spec:       corev1.PersistentVolumeSpec{PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimRetain},
	}
}

func TestSingleBrokerHasBudgetOnlyWhileItsPVCIsTerminating(t *testing.T) {
	for _, state := range []v1alpha1.State{v1alpha1.StateReconcile, v1alpha1.StatePaused} {
		b := singleBrokerFixture(t)
		claim := b.terminateClaim()
		b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.State = state })
		var budget policyv1.PodDisruptionBudget
		if !b.hasObject("fx", &budget) || budget.Spec.MaxUnavailable.IntValue() != 0 {
			t.Errorf("%s: budget %+v", state, budget.Spec)
		}
		b.wantCondition(v1alpha1.ConditionHealthy, "False", v1alpha1.ReasonClaimTerminating)
		if testutil.ToFloat64(b.r.metrics.claimDeleted) != 1 {
			t.Errorf("%s: the alert's metric is not set", state)
		}
		b.releaseClaim(claim)
		b.claim(0)
		b.reconcile()
		if b.hasObject("fx", &budget) || testutil.ToFloat64(b.r.metrics.claimDeleted) != 0 {
			t.Errorf("%s: the budget or the alert remains", state)
		}
	}
}

func TestPausedBrokerKeepsItsBudgetWhenAReadFails(t *testing.T) {
	failing := false
	b := newFixture(t, interceptor.Funcs{Get: func(ctx context.Context, c client.WithWatch, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
		if _, volume := o.(*corev1.PersistentVolume); volume && failing {
			return apierrors.NewServiceUnavailable("try again")
		}
		return c.Get(ctx, key, o, opts...)
	}}, newBroker())
	b.ready()
	b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.State = v1alpha1.StatePaused })
	var stored v1alpha1.FelixBroker
	b.read("fx", &stored)
	stored.Status.Volumes = []v1alpha1.VolumeStatus{{Claim: "data-fx-7", Volume: "pv-7"}}
	b.must(b.api.Status().Update(b.Context(), &stored))
	failing = true
	var o outcome
	b.r.reconcilePaused(b.Context(), &stored, &o)
	if !b.hasObject("fx", &policyv1.PodDisruptionBudget{}) {
		t.Error("the budget was deleted")
	}
}

// `kubectl felix recover --recreate` advises these steps.
func TestSharedBrokerWithTerminatingPVCIsDeletedAfterItsPod(t *testing.T) {
	b := singleBrokerFixture(t)
	shared := storedStream("team", "ns")
	b.must(b.api.Create(b.Context(), shared))
	b.terminateClaim()
	setPolicy := func(policy v1alpha1.ClaimPolicy) {
		is := b.broker()
		is.Spec.DeletionPolicy, is.Spec.Storage.WhenDeleted = v1alpha1.BrokerDelete, policy
		b.must(b.api.Update(b.Context(), is))
	}
	setPolicy(v1alpha1.ClaimDelete)
	b.must(b.api.Delete(b.Context(), b.broker()))
	b.reconcile()
	b.wantCondition(v1alpha1.ConditionProgressing, "False", v1alpha1.ReasonDeleting)
	setPolicy(v1alpha1.ClaimRetain)
	b.reconcile()
	b.wantCondition(v1alpha1.ConditionProgressing, "False", v1alpha1.ReasonDeleting)
	b.must(b.api.Delete(b.Context(), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "fx-0"}}))
	b.reconcile()
	if b.hasObject("fx", &v1alpha1.FelixBroker{}) {
		t.Errorf("reconcile after the pod's deletion: got conditions %+v, want no FelixBroker", b.broker().Status.Conditions)
	}
}

func TestDeletionWaitsForTerminatingPVC(t *testing.T) {
	for name, resolve := range map[string]func(*fixture){
		"volume retained": func(b *fixture) { b.must(b.api.Create(b.Context(), retainedVolume())) },
		"data given up": func(b *fixture) {
			is := b.broker()
			is.Spec.Storage.WhenDeleted = v1alpha1.ClaimDelete
			b.must(b.api.Update(b.Context(), is))
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := singleBrokerFixture(t)
			b.terminateClaim()
			b.must(b.api.Delete(t.Context(), b.broker()))
			b.reconcile()
			b.wantCondition(v1alpha1.ConditionProgressing, "False", v1alpha1.ReasonDeleting)
			resolve(b)
			b.reconcile()
			if b.hasObject("fx", &v1alpha1.FelixBroker{}) {
				t.Error("the FelixBroker still exists")
			}
		})
	}
}

func TestMissingPVCIsReportedDuringHibernation(t *testing.T) {
	b := singleBrokerFixture(t)
	claim := b.terminateClaim()
	b.must(b.api.Create(t.Context(), retainedVolume()))
	var readErr error
	api, ok := b.api.(client.WithWatch)
	if !ok {
		t.Fatal("the fake client cannot be intercepted")
	}
	b.r.cfg.Live = interceptor.NewClient(api, interceptor.Funcs{
		Get: func(ctx context.Context, c client.WithWatch, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
			if key.Name == "pv-0" && readErr != nil {
				return readErr
			}
			return c.Get(ctx, key, o, opts...)
		},
	})
	want := func(state v1alpha1.State, replicas int32) {
		t.Helper()
		b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.State = state })
		if got := *b.set().Spec.Replicas; got != replicas {
			t.Fatalf("%s with read error %v: %d replicas, want %d", state, readErr, got, replicas)
		}
	}
	readErr = apierrors.NewServiceUnavailable("try again")
	want(v1alpha1.StateHibernated, 1)
	readErr = nil
	want(v1alpha1.StateHibernated, 0)
	b.must(b.api.Delete(t.Context(), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "fx-0"}}))
	b.releaseClaim(claim)

	readErr = apierrors.NewServiceUnavailable("try again")
	want(v1alpha1.StateReconcile, 0)
	readErr = nil
	want(v1alpha1.StateReconcile, 0)
	b.wantCondition(v1alpha1.ConditionStorageReady, "False", v1alpha1.ReasonClaimMissing)
	if got := b.broker().Status.Volumes; !slices.Equal(got, []v1alpha1.VolumeStatus{{Claim: "data-fx-0", Volume: "pv-0", LastInSync: "pv-0"}}) {
		t.Errorf("volumes %v", got)
	}
	b.must(b.api.Delete(t.Context(), retainedVolume()))
	want(v1alpha1.StateHibernated, 0)
	b.wantCondition(v1alpha1.ConditionStorageReady, "False", v1alpha1.ReasonClaimLost)
	want(v1alpha1.StateReconcile, 1)
}

func TestPVCsAreExcludedFromPruning(t *testing.T) {
	b := singleBrokerFixture(t)
	const syncOptions = "argocd.argoproj.io/sync-options"
	for given, want := range map[string]string{
		"":                              "Prune=false,Delete=false",
		"Replace=true":                  "Replace=true,Prune=false,Delete=false",
		"Validate=false, Prune=confirm": "Validate=false, Prune=confirm,Delete=false",
	} {
		var claim corev1.PersistentVolumeClaim
		b.read("data-fx-0", &claim)
		claim.Annotations = map[string]string{syncOptions: given}
		testkit.Must(t, b.api.Update(t.Context(), &claim))
		b.reconcile()
		b.read("data-fx-0", &claim)
		diff := cmp.Diff(map[string]string{
			syncOptions: want, "argocd.argoproj.io/compare-options": "IgnoreExtraneous", "kustomize.toolkit.fluxcd.io/prune": "disabled",
		}, claim.Annotations)
		if diff != "" {
			t.Errorf("with options %q (-want +got):\n%s", given, diff)
		}
	}
	if got := b.set().Spec.VolumeClaimTemplates[0].Annotations; len(got) > 0 {
		t.Errorf("the immutable claim template has the annotations %v", got)
	}
}
