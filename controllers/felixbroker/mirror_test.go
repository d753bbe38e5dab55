package felixbroker

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/testkit"
)

func TestMirrorLifecycle(t *testing.T) {
	mirror := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"streams":[{"name":"a/b/c","state":"Copying","lag_records":7}]}`)
	}))
	defer mirror.Close()
	var w writes
	b := newFixture(t, w.hooks(), newBroker(func(b *v1alpha1.FelixBroker) { b.Spec.Mirror = &v1alpha1.Mirror{SourceSecret: "east"} }))
	b.r.mirrorReport = func(ctx context.Context, _ string) (*mirrorstatus.Report, error) {
		return fetchMirrorReport(ctx, mirror.Listener.Addr().String())
	}
	var d appsv1.Deployment
	wantReplicas := func(when string, want int32) {
		t.Helper()
		if b.read("fx-mirror", &d); *d.Spec.Replicas != want {
			t.Errorf("replicas %s = %d, want %d", when, *d.Spec.Replicas, want)
		}
	}
	b.ready()
	wantReplicas("of a ready cluster", 1)
	testkit.Must(t, b.api.Delete(t.Context(), &d))
	b.reconcile()
	wantReplicas("after a deletion", 1)

	pod := &corev1.Pod{ObjectMeta: d.Spec.Template.ObjectMeta}
	pod.Namespace, pod.Name = "ns", "fx-mirror-a"
	testkit.Must(t, b.api.Create(t.Context(), pod))
	pod.Status = corev1.PodStatus{PodIP: "127.0.0.1", Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}}
	testkit.Must(t, b.api.Status().Update(t.Context(), pod))
	b.reconcile()
	b.wantCondition(v1alpha1.ConditionMirrorHealthy, "True", v1alpha1.ReasonAsExpected)
	w.n = 0
	b.reconcile()
	if lag := *b.broker().Status.Mirror.LagRecords; lag != 7 || w.n != 0 {
		t.Errorf("idle reconcile: lag %d and %d writes, want 7 and 0", lag, w.n)
	}

	b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.State = v1alpha1.StateHibernated })
	wantReplicas("while hibernated", 0)
	b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.Mirror = nil })
	deployed, policy := b.hasObject("fx-mirror", &d), b.hasObject("fx-mirror", &networkingv1.NetworkPolicy{})
	if s := b.broker().Status.Mirror; s != nil || deployed || policy {
		t.Errorf("after removing spec.mirror: status %+v, Deployment %t, NetworkPolicy %t, want none", s, deployed, policy)
	}
}
