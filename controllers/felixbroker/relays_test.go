package felixbroker

import (
	"context"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/pki"
	"felix.dev/felix/internal/testkit"
)

// relays turns a FelixBroker into a relay pool for the FelixBroker "core".
func relays(b *v1alpha1.FelixBroker) {
	b.Spec.Storage = nil
	b.Spec.Upstream = &v1alpha1.Upstream{BrokerRef: &v1alpha1.BrokerReference{Name: "core"}}
}

func coreBroker() *v1alpha1.FelixBroker {
	return newBroker(func(b *v1alpha1.FelixBroker) {
		b.Name, b.UID = "core", "core-uid"
		b.Spec.Listeners = []v1alpha1.Listener{{Name: "quic", Port: 5443}}
	})
}

func TestRelayPool(t *testing.T) {
	testkit.Raced(t)
	w := &writes{}
	b := newFixture(t, w.hooks(), newBroker(relays), coreBroker())
	b.ready()
	b.wantCondition(v1alpha1.ConditionSupported, "True", v1alpha1.ReasonAsExpected)
	b.wantCondition(v1alpha1.ConditionHealthy, "True", v1alpha1.ReasonAsExpected)
	b.wantCondition(v1alpha1.ConditionStorageReady, "True", v1alpha1.ReasonMemoryOnly)
	is := b.broker()
	if is.Status.TargetReplicas != 3 || is.Status.ReadyReplicas != 3 || is.Status.Selector == "" || is.Status.ClusterID != "" {
		t.Errorf("status %+v", is.Status)
	}
	if len(b.set().Spec.VolumeClaimTemplates) != 0 {
		t.Error("relays have claims")
	}
	var budget policyv1.PodDisruptionBudget
	if err := b.api.Get(t.Context(), b.key, &budget); err != nil || budget.Spec.MaxUnavailable.IntVal != 1 {
		t.Errorf("budget %+v: %v", budget.Spec, err)
	}
	// A converged pool causes no writes, and relays receive only status requests.
	w.n = 0
	b.world.Sim(b.key).ResetCounts()
	for range 5 {
		b.reconcile()
	}
	if n := b.world.Sim(b.key).Counts(); w.n > 0 || n.Writes > 0 || n.Reads != 15 {
		t.Errorf("%d writes to the API server; relays: %+v", w.n, n)
	}
}

func TestRelaysScaleUpTogetherAndDownOneAtATime(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(relays), coreBroker())
	b.ready()
	scale := func(n int32) {
		is := b.broker()
		is.Spec.Replicas = new(n)
		if err := b.api.Update(t.Context(), is); err != nil {
			t.Fatal(err)
		}
		b.reconcile()
	}
	scale(7)
	if n := *b.set().Spec.Replicas; n != 7 {
		t.Errorf("%d relays, want 7", n)
	}
	b.syncPods()
	scale(4)
	if n := *b.set().Spec.Replicas; n != 6 {
		t.Errorf("%d relays, want 6: they go one by one", n)
	}
	b.reconcile()
	if n := *b.set().Spec.Replicas; n != 6 {
		t.Errorf("%d relays although the first is not gone yet", n)
	}
	for range 4 {
		b.syncPods()
		b.reconcile()
	}
	if n := *b.set().Spec.Replicas; n != 4 {
		t.Errorf("%d relays, want 4", n)
	}
	if n := b.world.Sim(b.key).Counts().Calls["DrainBroker"]; n != 0 {
		t.Errorf("%d drains: relays hold nothing", n)
	}
}

func TestRelaysAutoscale(t *testing.T) {
	testkit.Raced(t)
	testkit.Raced(t)
	testkit.Long(t)
	b := newFixture(t, interceptor.Funcs{}, newBroker(relays, autoscaled(v1alpha1.AutoscalingInternal)), coreBroker())
	b.ready()
	b.runWithLoad(2*time.Minute, 600)
	b.wantReplicas(5)
	b.runWithLoad(4*time.Minute, 100)
	b.wantReplicas(3)
	// Relays that report no metrics are not scaled down.
	b.runWithLoad(2*time.Minute, 440)
	b.world.Sim(b.key).SetUnreachable(true)
	b.runWithLoad(2*time.Minute, 0)
	b.wantReplicas(5)
	b.wantCondition(v1alpha1.ConditionAutoscalingActive, "False", v1alpha1.ReasonMetricsMissing)
	b.wantCondition(v1alpha1.ConditionReady, "True", v1alpha1.ReasonServing)
}

func TestRelayRollout(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(relays), coreBroker())
	b.ready()
	set := b.set()
	set.Status.UpdateRevision = "r2"
	if err := b.api.Status().Update(t.Context(), set); err != nil {
		t.Fatal(err)
	}
	left := func() int {
		var pods corev1.PodList
		if err := b.api.List(t.Context(), &pods); err != nil {
			t.Fatal(err)
		}
		return len(pods.Items)
	}
	b.reconcile()
	if n := left(); n != 2 {
		t.Fatalf("%d pods are left, want 2", n)
	}
	b.reconcile()
	if n := left(); n != 2 {
		t.Errorf("%d pods are left although one is on its way", n)
	}
}

func TestRelaysWithMissingUpstream(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(relays))
	b.reconcile()
	b.wantCondition(v1alpha1.ConditionReady, "False", v1alpha1.ReasonBrokerNotFound)
	if err := b.api.Get(t.Context(), b.key, &appsv1.StatefulSet{}); !apierrors.IsNotFound(err) {
		t.Errorf("there is a StatefulSet: %v", err)
	}
	if err := b.api.Create(t.Context(), coreBroker()); err != nil {
		t.Fatal(err)
	}
	b.ready()
	// Deleting the upstream leaves the existing objects in place.
	if err := b.api.Delete(t.Context(), coreBroker()); err != nil {
		t.Fatal(err)
	}
	is := b.broker()
	is.Spec.Replicas = new(int32(1))
	if err := b.api.Update(t.Context(), is); err != nil {
		t.Fatal(err)
	}
	b.reconcile()
	b.wantCondition(v1alpha1.ConditionReady, "False", v1alpha1.ReasonBrokerNotFound)
	if n := *b.set().Spec.Replicas; n != 3 {
		t.Errorf("%d relays", n)
	}
	if err := b.api.Get(t.Context(), types.NamespacedName{Namespace: "ns", Name: "fx-brokers"}, &corev1.Service{}); err != nil {
		t.Errorf("their Service is gone: %v", err)
	}
	if err := b.api.Get(t.Context(), client.ObjectKeyFromObject(is), &policyv1.PodDisruptionBudget{}); err != nil {
		t.Errorf("their budget is gone: %v", err)
	}
}

// Relays keep running after their upstream is deleted, and present a certificate of the new CA in the second phase.
func TestRelaysWithMissingUpstreamPublishTheirNewCA(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(relays), coreBroker())
	b.ready()
	b.must(b.api.Delete(t.Context(), coreBroker()))
	is := b.broker()
	is.Annotations = map[string]string{pki.RotateAnnotation: "1"}
	b.must(b.api.Update(t.Context(), is))
	b.reconcile()

	var published corev1.ConfigMap
	b.read("fx-ca", &published)
	if got := strings.Count(published.Data[pki.KeyBundle], "BEGIN CERTIFICATE"); got != 2 {
		t.Errorf("CAs in ConfigMap fx-ca after the start of a rotation: got %d, want 2", got)
	}
}

func TestRotationDoesNotWaitForAMissingUpstream(t *testing.T) {
	b := &rotationFixture{}
	get := func(ctx context.Context, c client.WithWatch, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
		err := c.Get(ctx, key, o, opts...)
		if own, ok := o.(*corev1.ConfigMap); ok {
			setWritten(own, b.ownPublished) // the fake API server does not use the fixture's clock
		}
		return err
	}
	b.fixture = newFixture(t, interceptor.Funcs{Get: get}, newBroker(relays))
	b.ownPublished = b.clock.Now()
	b.reconcile()
	is := b.broker()
	is.Annotations = map[string]string{pki.RotateAnnotation: "1"}
	b.must(b.api.Update(t.Context(), is))
	b.wantPhaseAfter(0, pki.PhaseTrustBoth)
	b.wantPhaseAfter(pki.DefaultHold, pki.PhaseSignNew)
}
