package felixbroker

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

func TestReadyBrokerCausesNoWrites(t *testing.T) {
	w := &writes{}
	b := newFixture(t, w.hooks(), newBroker())
	b.ready()
	w.n = 0
	sim := b.world.Sim(b.key)
	sim.ResetCounts()
	for range 5 {
		if again := b.reconcile(); again.RequeueAfter == 0 {
			t.Error("brokers are not asked again")
		}
	}
	// An unchanged state must cause no writes.
	if n := sim.Counts(); w.n > 0 || n.Writes > 0 || n.Reads == 0 {
		t.Errorf("%d writes to the API server; brokers: %+v", w.n, n)
	}
	if is := b.broker(); is.Status.ClusterID == "" || len(is.Finalizers) != 1 || is.Status.ObservedGeneration != 1 {
		t.Errorf("finalizers %v, status %+v", is.Finalizers, is.Status)
	}
}

func TestPausedBrokerIsNotModified(t *testing.T) {
	w := &writes{}
	b := newFixture(t, w.hooks(), newBroker())
	b.ready()
	is := b.broker()
	is.Spec.State, is.Spec.Image = v1alpha1.StatePaused, "felix:2"
	if err := b.api.Update(t.Context(), is); err != nil {
		t.Fatal(err)
	}
	b.reconcile()
	b.wantCondition(v1alpha1.ConditionPaused, "True", v1alpha1.ReasonPaused)
	if image := b.set().Spec.Template.Spec.Containers[0].Image; image != "felix:1" {
		t.Errorf("image %s", image)
	}
}

func TestForeignObjectIsNotModified(t *testing.T) {
	foreign := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "fx-admin", Labels: map[string]string{"app": "mine"}}}
	b := newFixture(t, interceptor.Funcs{}, newBroker(), foreign)
	b.reconcile()
	b.wantCondition(v1alpha1.ConditionReady, "False", v1alpha1.ReasonNameConflict)
	var is corev1.Service
	if err := b.api.Get(t.Context(), client.ObjectKeyFromObject(foreign), &is); err != nil {
		t.Fatal(err)
	}
	if len(is.OwnerReferences) > 0 || is.Labels["app"] != "mine" {
		t.Errorf("it was taken: %+v", is.ObjectMeta)
	}
	// The other objects are still created.
	b.set()
}

func TestDeletionRemovesClusterResources(t *testing.T) {
	stream := &v1alpha1.FelixStream{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "s"}}
	stream.Spec.BrokerRef.Name = "fx"
	b := newFixture(t, interceptor.Funcs{}, newBroker(func(b *v1alpha1.FelixBroker) { b.Spec.Storage.WhenDeleted = v1alpha1.ClaimDelete }), stream)
	b.ready()
	if err := b.api.Delete(t.Context(), b.broker()); err != nil {
		t.Fatal(err)
	}
	b.reconcile()
	b.wantCondition(v1alpha1.ConditionProgressing, "False", v1alpha1.ReasonDeleting)
	if err := b.api.Delete(t.Context(), stream); err != nil {
		t.Fatal(err)
	}
	b.reconcile()
	if err := b.api.Get(t.Context(), b.key, &v1alpha1.FelixBroker{}); !apierrors.IsNotFound(err) {
		t.Errorf("it is there: %v", err)
	}
	name := desired.ClusterRoleBindingName(newBroker())
	if err := b.api.Get(t.Context(), types.NamespacedName{Name: name}, &rbacv1.ClusterRoleBinding{}); !apierrors.IsNotFound(err) {
		t.Errorf("the binding is there: %v", err)
	}
	var claims corev1.PersistentVolumeClaimList
	if err := b.api.List(t.Context(), &claims); err != nil || len(claims.Items) > 0 {
		t.Errorf("%d claims are left: %v", len(claims.Items), err)
	}
	if again := b.reconcile(); again.RequeueAfter != 0 {
		t.Error("what is gone is looked at again")
	}
}

func TestManualStatefulSetScalingIsReverted(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.ready()
	set := b.set()
	set.Spec.Replicas = new(int32(1))
	if err := b.api.Update(t.Context(), set); err != nil {
		t.Fatal(err)
	}
	b.reconcile()
	if n := *b.set().Spec.Replicas; n != 3 {
		t.Errorf("replicas are %d", n)
	}
}

func TestRolloutDeletesOnePod(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.ready()
	is := b.broker()
	is.Spec.Image = "felix:2"
	if err := b.api.Update(t.Context(), is); err != nil {
		t.Fatal(err)
	}
	b.reconcile()
	set := b.set()
	set.Status.UpdateRevision, set.Status.ObservedGeneration = "r2", set.Generation
	if err := b.api.Status().Update(t.Context(), set); err != nil {
		t.Fatal(err)
	}
	for range 4 {
		b.reconcile()
	}
	var pods corev1.PodList
	if err := b.api.List(t.Context(), &pods); err != nil || len(pods.Items) != 2 {
		t.Errorf("%d pods: %v", len(pods.Items), err)
	}
}
