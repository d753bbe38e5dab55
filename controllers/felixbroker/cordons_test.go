package felixbroker

import (
	"context"
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/plan"
	"felix.dev/felix/internal/testkit"
)

// brokenReader fails the reads of nodes and PersistentVolumes for which it has an error.
type brokenReader struct {
	client.Reader
	nodes, volumes error
}

func (r brokenReader) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	if _, ok := o.(*corev1.PersistentVolume); ok && r.volumes != nil {
		return r.volumes
	}
	return r.Reader.Get(ctx, key, o, opts...)
}

func (r brokenReader) List(ctx context.Context, l client.ObjectList, opts ...client.ListOption) error {
	if _, ok := l.(*corev1.NodeList); ok && r.nodes != nil {
		return r.nodes
	}
	return r.Reader.List(ctx, l, opts...)
}

func TestScaleUpFindsCordonsInTheSharedNodeList(t *testing.T) {
	b := singleBrokerFixture(t)
	b.must(b.api.Create(b.Context(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}, Spec: corev1.NodeSpec{Unschedulable: true}}))
	broker := b.broker()
	broker.Status.TargetReplicas = 3
	for _, err := range []error{nil, apierrors.NewServiceUnavailable("try again")} {
		b.r.cfg.Live = brokenReader{Reader: b.api, nodes: err}
		o := plan.Observed{Cluster: &admin.ClusterStatus{}, Pods: []plan.Pod{{Host: "n1"}, {Host: "n2"}}}
		b.r.markCordonedPods(b.Context(), broker, &o)
		if !o.Pods[0].Cordoned || o.Pods[1].Cordoned {
			t.Errorf("markCordonedPods with list error %v: got %+v, want only the pod on n1 cordoned", err, o.Pods)
		}
	}
}

func TestSingleBrokerOnCordonedNode(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	const host = corev1.LabelHostname
	forbidden := apierrors.NewForbidden(corev1.Resource("any"), "", errors.New("no role"))
	unavailable := apierrors.NewServiceUnavailable("try again")
	for name, c := range map[string]struct {
		key               string
		policy            v1alpha1.CordonPolicy
		reader            brokenReader
		guarded, reported bool
	}{
		"local volume":            {key: host, guarded: true, reported: true},
		"driver's own key":        {key: "topology.topolvm.io/node", guarded: true, reported: true},
		"key without a prefix":    {key: "hostname", guarded: true, reported: true},
		"custom label":            {key: "example.com/disk", guarded: true, reported: true},
		"zonal volume":            {key: corev1.LabelTopologyZone},
		"Keep":                    {key: host, policy: v1alpha1.CordonKeep},
		"nodes forbidden":         {key: host, reader: brokenReader{nodes: forbidden}},
		"volumes forbidden":       {key: host, reader: brokenReader{volumes: forbidden}, guarded: true},
		"forbidden with Evacuate": {key: host, policy: v1alpha1.CordonEvacuate, reader: brokenReader{nodes: forbidden, volumes: forbidden}, guarded: true},
		"reads fail":              {key: host, reader: brokenReader{nodes: unavailable, volumes: unavailable}, guarded: true},
	} {
		b, volume := singleBrokerFixture(t), retainedVolume()
		volume.Spec.NodeAffinity = &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
			MatchExpressions: []corev1.NodeSelectorRequirement{{Key: c.key, Operator: corev1.NodeSelectorOpIn, Values: []string{"a"}}},
		}}}}
		b.must(b.api.Create(b.Context(), volume))
		b.must(b.api.Create(b.Context(), &corev1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: "n1", Labels: map[string]string{c.key: "a"}}, Spec: corev1.NodeSpec{Unschedulable: true},
		}))
		b.r.pollStates.forget(b.broker().UID)
		c.reader.Reader = b.api
		b.r.cfg.Live = c.reader
		b.reconcileWith(func(s *v1alpha1.FelixBrokerSpec) { s.Storage.WhenCordoned = c.policy })
		var budget policyv1.PodDisruptionBudget
		guarded := b.hasObject("fx", &budget) && budget.Spec.MaxUnavailable.IntValue() == 0
		progress := meta.FindStatusCondition(b.broker().Status.Conditions, v1alpha1.ConditionProgressing)
		if guarded != c.guarded || (progress.Reason == v1alpha1.ReasonDrainBlocked) != c.reported {
			t.Errorf("%s: guarded %t, Progressing %+v; want guarded %t, DrainBlocked %t", name, guarded, progress, c.guarded, c.reported)
		}
		if c.reported {
			b.r.cfg.Live = brokenReader{Reader: b.api, nodes: forbidden, volumes: forbidden}
			b.clock.SetTime(b.clock.Now().Add(forbiddenRetry))
			b.reconcileWith(func(*v1alpha1.FelixBrokerSpec) {})
			if !b.hasObject("fx", &budget) || budget.Spec.MaxUnavailable.IntValue() != 0 {
				t.Errorf("%s: the pod is evictable after the operator lost its permissions, want it guarded", name)
			}
		}
	}
}
