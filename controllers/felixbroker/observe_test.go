package felixbroker

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
)

// A FelixBroker that is recreated with the same name can see the previous one's objects. It must not restart those pods
// or adopt that cluster, or it would never bootstrap after the PVCs are deleted.
func TestRecreatedBrokerIgnoresPreviousPods(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.ready()
	set := b.set()
	set.Status.UpdateRevision = "r2" // its pods were about to be replaced
	if err := b.api.Status().Update(t.Context(), set); err != nil {
		t.Fatal(err)
	}
	old := b.broker()
	old.Finalizers = nil
	if err := b.api.Update(t.Context(), old); err != nil {
		t.Fatal(err)
	}
	if err := b.api.Delete(t.Context(), old); err != nil {
		t.Fatal(err)
	}
	again := newBroker(func(b *v1alpha1.FelixBroker) { b.UID = "another-uid" })
	if err := b.api.Create(t.Context(), again); err != nil {
		t.Fatal(err)
	}
	sim := b.world.Sim(b.key)
	sim.ResetCounts()
	for range 3 {
		b.reconcile()
	}
	b.wantCondition(v1alpha1.ConditionReady, "False", v1alpha1.ReasonNameConflict)
	if id := b.broker().Status.ClusterID; id != "" {
		t.Errorf("it has become cluster %s", id)
	}
	if n := sim.Counts(); n.Reads+n.Writes > 0 {
		t.Errorf("brokers that are not its own were asked: %+v", n)
	}
	var pods corev1.PodList
	if err := b.api.List(t.Context(), &pods); err != nil || len(pods.Items) != 3 {
		t.Errorf("%d pods: %v", len(pods.Items), err)
	}
}

// A StatefulSet that the operator does not own is never scaled, recreated or updated.
func TestForeignStatefulSetIsNotModified(t *testing.T) {
	foreign := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "fx"}, Spec: appsv1.StatefulSetSpec{
		Replicas: new(int32(2_000_000_000)), Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": "mine"}},
	}}
	b := newFixture(t, interceptor.Funcs{}, newBroker(), foreign)
	for range 3 {
		b.reconcile()
	}
	b.wantCondition(v1alpha1.ConditionReady, "False", v1alpha1.ReasonNameConflict)
	is := b.set()
	if *is.Spec.Replicas != 2_000_000_000 || len(is.Annotations) > 0 || len(is.OwnerReferences) > 0 {
		t.Errorf("it was changed: %+v", is)
	}
}

// Out-of-range ordinals and replica counts are ignored, and cause no large allocation.
func TestOutOfRangeOrdinalsAreIgnored(t *testing.T) {
	for name, want := range map[string]int32{
		"fx-0": 0, "fx-98": 98, "fx-99": -1, "fx-2147483647": -1, "fx-01": -1, "fx-+1": -1, "fx--1": -1, "fx-": -1, "fx": -1, "fx-1-0": -1,
	} {
		if got := ordinalOf("fx", name); got != want {
			t.Errorf("%s: %d, want %d", name, got, want)
		}
	}
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.ready()
	set := b.set()
	set.Annotations[ReplicasAnnotation] = "2147483647"
	if err := b.api.Update(t.Context(), set); err != nil {
		t.Fatal(err)
	}
	stray := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "fx-2147483647", Labels: set.Spec.Selector.MatchLabels}}
	if err := b.api.Create(t.Context(), stray); err != nil {
		t.Fatal(err)
	}
	b.reconcile()
	if is := b.set(); *is.Spec.Replicas != 3 || is.Annotations[ReplicasAnnotation] != "3" {
		t.Errorf("replicas %d, annotations %v", *is.Spec.Replicas, is.Annotations)
	}
	if err := b.api.Get(t.Context(), client.ObjectKeyFromObject(stray), stray); err != nil {
		t.Error(err)
	}
}
