package felixbroker

import (
	"errors"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/plan"
)

// executor returns an executor for the fixture's ready FelixBroker.
func (b *fixture) executor() *executor {
	b.Helper()
	identity, err := b.r.operatorIdentity(b.Context(), b.broker())
	if err != nil {
		b.Fatal(err)
	}
	s, err := b.r.observe(b.Context(), b.api, b.broker(), identity)
	if err != nil {
		b.Fatal(err)
	}
	set := b.set()
	set.TypeMeta, set.ManagedFields = metav1.TypeMeta{APIVersion: "apps/v1", Kind: "StatefulSet"}, nil
	return &executor{Reconciler: b.r, broker: b.broker(), statefulSet: set, cluster: b.r.dial(b.Context(), b.broker(), s, identity)}
}

func TestActionsOnBrokers(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker(func(b *brokerObject) { b.Spec.Replicas = new(int32(4)) }))
	b.ready()
	sim := b.world.Sim(b.key)
	h := b.executor()
	actions := []plan.Action{
		plan.SetQuorum{Replicas: 3, Voters: 3},
		plan.Balance{},
		plan.TransferLeaders{Node: "fx-0", Pod: "fx-0", UID: "u", Transfers: []plan.Transfer{{Group: 1, To: "fx-3"}, {Group: 99, To: "fx-1"}}},
		plan.Drain{Node: "fx-3", Pod: "fx-3"},
		plan.Undrain{Node: "fx-3", Pod: "fx-3"},
		plan.RemoveBroker{Node: "nobody"},
	}
	if err := h.executeAll(t.Context(), actions); err != nil {
		t.Fatal(err)
	}
	for _, call := range []string{"SetCluster", "BalanceLeaders", "TransferLeader", "DrainBroker", "UndrainBroker", "RemoveBroker"} {
		if sim.Counts().Calls[call] == 0 {
			t.Errorf("%s was not called", call)
		}
	}
	// A failed action stops the remaining ones.
	refused := &admin.Error{Code: admin.CodeRefused, Message: "not now"}
	sim.Refuse("DrainBroker", refused)
	sim.ResetCounts()
	err := h.executeAll(t.Context(), []plan.Action{plan.Drain{Node: "fx-3"}, plan.Balance{}})
	if !errors.Is(err, refused) || sim.Counts().Calls["BalanceLeaders"] > 0 || !strings.Contains(err.Error(), "drain broker fx-3") {
		t.Errorf("%v; %v", err, sim.Counts().Calls)
	}
	sim.SetUnreachable(true)
	if err := h.executeAll(t.Context(), actions[2:3]); err == nil {
		t.Error("nobody answers, and that is no error")
	}
	h.cluster = nil
	if err := h.executeAll(t.Context(), actions[:1]); !errors.Is(err, errNoAdminClient) {
		t.Errorf("without certificates: %v", err)
	}
}

func TestActionsOnObjects(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.ready()
	h := b.executor()
	err := h.executeAll(t.Context(), []plan.Action{
		plan.SetReplicas{From: 3, To: 2},
		plan.DeletePod{Pod: "fx-2", UID: "fx-2"},
		plan.DeletePod{Pod: "fx-2", UID: "fx-2"},
		plan.ResizeClaim{Claim: "data-fx-0", UID: "claim-0", To: resource.MustParse("2Gi")},
		plan.MarkClaim{Claim: "data-fx-1", UID: "claim-1", Drained: true},
		plan.DeleteClaim{Claim: "data-fx-2", UID: "claim-2", Why: "it left"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if n := *b.set().Spec.Replicas; n != 2 || b.set().Annotations[ReplicasAnnotation] != "2" {
		t.Errorf("replicas %d, %v", n, b.set().Annotations)
	}
	var pods corev1.PodList
	if err := b.api.List(t.Context(), &pods); err != nil || len(pods.Items) != 2 {
		t.Errorf("%d pods: %v", len(pods.Items), err)
	}
	var claim corev1.PersistentVolumeClaim
	get := func(name string) error {
		return b.api.Get(t.Context(), types.NamespacedName{Namespace: "ns", Name: name}, &claim)
	}
	if err := get("data-fx-0"); err != nil {
		t.Fatal(err)
	}
	if size := claim.Spec.Resources.Requests[corev1.ResourceStorage]; size.String() != "2Gi" {
		t.Errorf("it asks for %s", size.String())
	}
	if err := get("data-fx-1"); err != nil || claim.Annotations[plan.AnnotationDrained] != "true" {
		t.Errorf("%v: %v", claim.Annotations, err)
	}
	if err := h.executeAll(t.Context(), []plan.Action{plan.MarkClaim{Claim: "data-fx-1", UID: "claim-1"}, plan.RecreateStatefulSet{Why: "x"}}); err != nil {
		t.Fatal(err)
	}
	claim = corev1.PersistentVolumeClaim{}
	if err := get("data-fx-1"); err != nil || claim.Annotations[plan.AnnotationDrained] != "" {
		t.Errorf("%v: %v", claim.Annotations, err)
	}
	if err := get("data-fx-2"); err == nil {
		t.Error("the claim is there")
	}
	h.statefulSet = nil
	if err := h.executeAll(t.Context(), []plan.Action{plan.SetReplicas{To: 1}}); err == nil {
		t.Error("a StatefulSet that cannot be made is no error")
	}
}
