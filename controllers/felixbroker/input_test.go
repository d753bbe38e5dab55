package felixbroker

import (
	"context"
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/plan"
)

type brokerObject = v1alpha1.FelixBroker

// localVolume returns a volume that is accessible from one node only.
func localVolume(host string) *corev1.PersistentVolume {
	return &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: "pv"},
		Spec: corev1.PersistentVolumeSpec{NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{
			NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{{
				Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{host},
			}}}},
		}}},
	}
}

func TestLostClaims(t *testing.T) {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1", Labels: map[string]string{corev1.LabelHostname: "n1"}}}
	unplaced := corev1.PodStatus{Phase: corev1.PodPending, Conditions: []corev1.PodCondition{{
		Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable,
	}}}
	either, named, zonal := localVolume("n2"), localVolume("n2"), localVolume("n2")
	either.Spec.NodeAffinity.Required.NodeSelectorTerms[0].MatchExpressions[0].Values = []string{"n2", "n3"}
	zonal.Spec.NodeAffinity.Required.NodeSelectorTerms[0].MatchExpressions[0].Key = corev1.LabelTopologyZone
	named.Spec.NodeAffinity.Required.NodeSelectorTerms[0] = corev1.NodeSelectorTerm{MatchFields: []corev1.NodeSelectorRequirement{
		{Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpIn, Values: []string{"n2"}},
	}}
	tests := []struct {
		name    string
		objects []client.Object
		pod     corev1.PodStatus
		phase   corev1.PersistentVolumeClaimPhase
		drained bool
		lost    bool
	}{
		{name: "its machine is gone", objects: []client.Object{node, localVolume("n2")}, pod: unplaced, lost: true},
		{name: "its machine is there", objects: []client.Object{node, localVolume("n1")}, pod: unplaced},
		{name: "it can be reached from anywhere", objects: []client.Object{node, &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv"}}}, pod: unplaced},
		{name: "both of its nodes are deleted", objects: []client.Object{node, either}, pod: unplaced, lost: true},
		{name: "the node selected by name is deleted", objects: []client.Object{node, named}, pod: unplaced, lost: true},
		{name: "its zone has no nodes", objects: []client.Object{node, zonal}, pod: unplaced},
		{name: "no node has its custom label", objects: []client.Object{node, volumeWith("example.com/disk")}, pod: unplaced},
		{name: "no node has its custom label after an evacuation", objects: []client.Object{node, volumeWith("example.com/disk")}, pod: unplaced, drained: true, lost: true},
		{name: "no node has its label hostname", objects: []client.Object{volumeWith("hostname")}, pod: unplaced, lost: true},
		{name: "a custom zone has no nodes", objects: []client.Object{node, volumeWith("example.com/zone")}, pod: unplaced, drained: true},
		{name: "its node lost another label", objects: []client.Object{node, volumeWith("example.com/disk", corev1.LabelHostname)}, pod: unplaced, drained: true},
		{name: "the volume is gone", objects: []client.Object{node}, pod: unplaced, lost: true},
		{name: "the pod has a machine", objects: []client.Object{node, localVolume("n2")}, pod: corev1.PodStatus{Phase: corev1.PodRunning}},
		{name: "Kubernetes says so", phase: corev1.ClaimLost, lost: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := newFixture(t, interceptor.Funcs{}, tt.objects...)
			s := &snapshot{pods: []corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Name: "fx-0"}, Status: tt.pod}}}
			claim := &corev1.PersistentVolumeClaim{
				ObjectMeta: metav1.ObjectMeta{Name: "data-fx-0"}, Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "pv"},
				Status: corev1.PersistentVolumeClaimStatus{Phase: tt.phase},
			}
			if tt.drained {
				claim.Annotations = map[string]string{plan.AnnotationDrained: "true"}
			}
			got, err := b.r.lostReason(t.Context(), s, claim)
			if err != nil || (got != "") != tt.lost {
				t.Errorf("lost: %q, %v", got, err)
			}
		})
	}
}

func TestClaimsThatCanGrow(t *testing.T) {
	grows := &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "grows"}, AllowVolumeExpansion: new(true)}
	fixed := &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "fixed"}}
	b := newFixture(t, interceptor.Funcs{}, grows, fixed)
	broker := newBroker(func(b *brokerObject) { b.Spec.Storage.Size = resource.MustParse("2Gi") })
	for class, want := range map[string]bool{"grows": true, "fixed": false, "gone": false, "": false} {
		claim := &corev1.PersistentVolumeClaim{
			ObjectMeta: metav1.ObjectMeta{Name: "data-fx-3"}, Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: &class},
		}
		got, err := b.r.planClaim(t.Context(), broker, &snapshot{}, claim)
		if err != nil || got.Expandable != want || got.Ordinal != 3 {
			t.Errorf("%s: %+v, %v", class, got, err)
		}
	}
	stuck := &corev1.PersistentVolumeClaim{Status: corev1.PersistentVolumeClaimStatus{
		AllocatedResourceStatuses: map[corev1.ResourceName]corev1.ClaimResourceStatus{
			corev1.ResourceStorage: corev1.PersistentVolumeClaimControllerResizeInfeasible,
		},
		Conditions: []corev1.PersistentVolumeClaimCondition{{Type: corev1.PersistentVolumeClaimControllerResizeError, Message: "no room"}},
	}}
	if why := resizeProblem(stuck); why != "no room" {
		t.Errorf("why: %q", why)
	}
	stuck.Status.Conditions = nil
	if why := resizeProblem(stuck); why == "" {
		t.Error("it is not said that it did not grow")
	}
}

func TestOrdinals(t *testing.T) {
	for pod, want := range map[string]int32{"fx-0": 0, "fx-12": 12, "fx-": -1, "fx-a": -1, "fxy-1": -1, "fx--1": -1} {
		if got := ordinalOf("fx", pod); got != want {
			t.Errorf("%s: %d", pod, got)
		}
	}
	if got := claimOrdinal(newBroker(), "other-fx-1"); got != -1 {
		t.Errorf("a claim of something else: %d", got)
	}
}

// A failure to read storage information must not mark the FelixBroker as not ready.
func TestStorageReadErrorKeepsBrokerReady(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{Get: func(ctx context.Context, c client.WithWatch, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
		if _, ok := o.(*storagev1.StorageClass); ok {
			return errors.New("etcd is away")
		}
		return c.Get(ctx, key, o, opts...)
	}}, newBroker())
	b.ready()
	var claims corev1.PersistentVolumeClaimList
	if err := b.api.List(t.Context(), &claims); err != nil {
		t.Fatal(err)
	}
	for i := range claims.Items {
		claims.Items[i].Spec.StorageClassName = new("fast")
		if err := b.api.Update(t.Context(), &claims.Items[i]); err != nil {
			t.Fatal(err)
		}
	}
	is := b.broker()
	is.Spec.Storage.Size = resource.MustParse("2Gi")
	if err := b.api.Update(t.Context(), is); err != nil {
		t.Fatal(err)
	}
	b.reconcile()
	b.wantCondition(v1alpha1.ConditionReady, "True", v1alpha1.ReasonServing)
	b.wantCondition(v1alpha1.ConditionProgressing, "False", v1alpha1.ReasonFailed)
	if is = b.broker(); is.Status.ReadyReplicas != 3 || len(is.Status.Brokers) != 3 {
		t.Errorf("status %+v", is.Status)
	}
}
