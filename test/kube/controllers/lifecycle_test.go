//go:build controllers

package controllers

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/desired"
)

func TestStalledFollowerIsReported(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	l.brokers(b).SetInSync("fx-1", false)
	l.eventually("a group is under-replicated", func() error {
		if l.read(b).Status.UnderReplicated == 0 {
			return fmt.Errorf("conditions: %v", l.read(b).Status.Conditions)
		}
		return nil
	})
	l.until(b, "Healthy=False", "Ready=True")
	l.eventually("the budget lets nobody go", func() error { return l.budget(b, 0) })
	l.brokers(b).SetInSync("fx-1", true)
	l.settled(b)
	l.eventually("the budget lets one go", func() error { return l.budget(b, 1) })
}

func (l *testEnv) budget(b *v1alpha1.FelixBroker, want int) error {
	var pdb policyv1.PodDisruptionBudget
	if err := l.client.Get(l.Context(), client.ObjectKeyFromObject(b), &pdb); err != nil {
		return err
	}
	if is := pdb.Spec.MaxUnavailable.IntValue(); is != want {
		return fmt.Errorf("it lets %d go", is)
	}
	return nil
}

func TestNamespaceWithBrokerAndStreamsIsDeleted(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	s := l.createStream(l.newStream("s", withDeletePolicy))
	l.served(s)
	l.must(l.client.Delete(l.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: l.namespace}}))
	l.eventually("the namespace is gone", func() error {
		empty, err := l.pods.Empty(l.Context())
		if err == nil && !empty {
			err = fmt.Errorf("something is left")
		}
		return err
	})
	binding := &rbacv1.ClusterRoleBinding{}
	err := l.client.Get(l.Context(), types.NamespacedName{Name: desired.ClusterRoleBindingName(b)}, binding)
	if !apierrors.IsNotFound(err) {
		t.Errorf("the ClusterRoleBinding is there: %v", err)
	}
}

func TestStreamsBlockBrokerDeletion(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	s := l.createStream(l.newStream("s"))
	l.served(s)
	l.must(l.client.Delete(l.Context(), b))
	l.until(b, "Progressing=False/Deleting", "Ready=True")
	// A protected FelixBroker is still reconciled.
	was := l.uids(b)
	l.deletePod("fx-0")
	l.eventually("fx-0 is back", func() error {
		if is := l.uids(b); len(is) != 3 || is["fx-0"] == was["fx-0"] {
			return fmt.Errorf("there are %v", is)
		}
		return nil
	})
	l.until(b, "Healthy=True")
	l.deleteAndWait(s)
	l.brokerGone(b)
}

func TestUnprotectedBrokerIsDeletedBeforeItsStreams(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker(func(b *v1alpha1.FelixBroker) { b.Spec.DeletionPolicy = v1alpha1.BrokerDelete }))
	l.settled(b)
	s := l.createStream(l.newStream("s"))
	l.served(s)
	l.must(l.client.Delete(l.Context(), b))
	l.brokerGone(b)
	l.streamUntil(s, "Ready=False/BrokerNotFound")
}

func TestUnsupportedBrokerSettingIsReported(t *testing.T) {
	l := newTestEnv(t)
	oversized := l.create(l.newBroker(func(b *v1alpha1.FelixBroker) {
		b.Name, b.Spec.Delivery.FanoutBatch.MaxBytes = "oversized", resource.MustParse("32Mi")
		b.Spec.Delivery.SubscriberQueue.MaxBytes = resource.MustParse("64Mi")
	}))
	l.until(oversized, "Supported=False/NotSupported")
	scaled := l.create(l.newBroker(func(b *v1alpha1.FelixBroker) {
		b.Spec.Autoscaling = &v1alpha1.Autoscaling{Mode: v1alpha1.AutoscalingOff, MaxReplicas: 5}
		b.Spec.PodTemplate = &v1alpha1.PodTemplate{Labels: map[string]string{desired.LabelInstance: "other"}}
	}))
	l.settled(scaled)
	l.until(scaled, "AutoscalingActive=False/Off", "PodTemplateAccepted=False/Refused")
}

func TestAPIWorksWithoutOperator(t *testing.T) {
	l := newTestEnv(t)
	old := l.create(l.newBroker(func(b *v1alpha1.FelixBroker) { b.Name = "old" }))
	l.settled(old)
	l.stopOperator()
	b := l.create(l.newBroker())
	bad := l.newBroker(func(b *v1alpha1.FelixBroker) { b.Name, b.Spec.Replicas = "bad", new(int32(1)) })
	if err := l.client.Create(l.Context(), bad); !apierrors.IsInvalid(err) {
		t.Errorf("one broker of three voters: %v", err)
	}
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.Image = "felix.test/felix:2" })
	l.must(l.client.Delete(l.Context(), old))
	l.startOperator()
	l.settled(b)
	l.brokerGone(old)
}

func TestSmallSocketBuffersAreReported(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	small := admin.BrokerFacts{UDP: admin.UDPBuffers{Wanted: 7 << 20, Receive: 416 << 10, Send: 416 << 10}}
	l.brokers(b).SetFacts("fx-1", small)
	l.until(b, "UDPBuffersSufficient=False/KernelLimit", "Ready=True")
}

func TestPausedBrokerIsOnlyObserved(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	l.edit(b, func(b *v1alpha1.FelixBroker) {
		b.Spec.State, b.Spec.Image = v1alpha1.StatePaused, "felix.test/felix:2"
	})
	l.until(b, "Paused=True", "Ready=True")
	was := l.uids(b)
	var service corev1.Service
	l.must(l.client.Get(l.Context(), client.ObjectKeyFromObject(b), &service))
	l.must(l.client.Delete(l.Context(), &service))
	l.brokers(b).SetInSync("fx-1", false)
	l.until(b, "Healthy=False")
	l.always("nothing is done", observationPeriod, func() error {
		err := l.client.Get(l.Context(), client.ObjectKeyFromObject(b), &corev1.Service{})
		if !apierrors.IsNotFound(err) {
			return fmt.Errorf("the Service is there: %w", err)
		}
		if gone := changed(was, l.uids(b)); len(gone) > 0 {
			return fmt.Errorf("replaced: %v", gone)
		}
		return nil
	})
	l.brokers(b).SetInSync("fx-1", true)
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.State = v1alpha1.StateReconcile })
	l.settled(b)
	if gone := changed(was, l.uids(b)); len(gone) != 3 {
		t.Errorf("replaced: %v", gone)
	}
}

func TestHibernatedBrokerRetainsDataAndResumes(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	was, id := l.claims(b), l.read(b).Status.ClusterID
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.State = v1alpha1.StateHibernated })
	l.eventually("no pods are left", func() error {
		if pods := l.uids(b); len(pods) > 0 {
			return fmt.Errorf("there are %v", pods)
		}
		return nil
	})
	l.until(b, "Ready=False/Hibernated", "Progressing=False/Complete")
	is := l.read(b)
	if is.Replicas() != 3 || is.Status.TargetReplicas != 0 || !maps.Equal(was, l.claims(b)) {
		t.Errorf("spec %d, target %d, claims %v", is.Replicas(), is.Status.TargetReplicas, l.claims(b))
	}
	l.expectNoWrites(func() {})
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.State = v1alpha1.StateReconcile })
	l.settledAt(b, 3)
	if now := l.read(b).Status.ClusterID; now != id {
		t.Errorf("cluster %s, was %s", now, id)
	}
}

func TestForeignObjectIsNotAdopted(t *testing.T) {
	l := newTestEnv(t)
	other := &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: l.namespace, Name: "fx-admin"},
		Spec:       corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}},
	}
	l.must(l.client.Create(l.Context(), other))
	b := l.create(l.newBroker())
	l.until(b, "Ready=False/NameConflict")
	for _, c := range l.read(b).Status.Conditions {
		if c.Type == v1alpha1.ConditionReady && !strings.Contains(c.Message, "Service fx-admin") {
			t.Errorf("which object it is is not said: %s", c.Message)
		}
	}
	var is corev1.Service
	l.must(l.client.Get(l.Context(), client.ObjectKeyFromObject(other), &is))
	if is.ResourceVersion != other.ResourceVersion {
		t.Error("it was changed")
	}
	l.must(l.client.Delete(l.Context(), other))
	l.settled(b)
}

func TestManualEditsAreReverted(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	set := l.statefulSet(b)
	was := set.DeepCopy()
	set.Spec.Template.Spec.Containers[0].Image = "felix.test/felix:mine"
	l.must(l.client.Patch(l.Context(), set, client.MergeFrom(was))) // a patch, because the status may change concurrently
	var config corev1.ConfigMap
	key := types.NamespacedName{Namespace: l.namespace, Name: desired.ConfigMapName(b)}
	l.must(l.client.Get(l.Context(), key, &config))
	config.Data["felix.yaml"] = "mine: true\n"
	delete(config.Labels, desired.LabelManagedBy)
	l.must(l.client.Update(l.Context(), &config))
	var service corev1.Service
	l.must(l.client.Get(l.Context(), client.ObjectKeyFromObject(b), &service))
	service.Spec.Selector = map[string]string{"app": "mine"}
	l.must(l.client.Update(l.Context(), &service))
	l.eventually("all is set right", func() error {
		if image := l.statefulSet(b).Spec.Template.Spec.Containers[0].Image; image != "felix.test/felix:1" {
			return fmt.Errorf("image %s", image)
		}
		var is corev1.ConfigMap
		l.must(l.client.Get(l.Context(), key, &is))
		if strings.Contains(is.Data["felix.yaml"], "mine") || is.Labels[desired.LabelManagedBy] == "" {
			return fmt.Errorf("configuration: %v %v", is.Data, is.Labels)
		}
		l.must(l.client.Get(l.Context(), client.ObjectKeyFromObject(b), &service))
		if service.Spec.Selector["app"] != "" {
			return fmt.Errorf("selector %v", service.Spec.Selector)
		}
		return nil
	})
	l.settled(b)
}
