//go:build controllers

package controllers

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/fleet/fleettest"
)

func (l *testEnv) claim(name string) *corev1.PersistentVolumeClaim {
	l.Helper()
	var claim corev1.PersistentVolumeClaim
	l.must(l.client.Get(l.Context(), types.NamespacedName{Namespace: l.namespace, Name: name}, &claim))
	return &claim
}

func TestFieldsOfOtherManagersArePreserved(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	others := []client.Object{l.claim("data-fx-0"), l.statefulSet(b)}
	var service corev1.Service
	l.must(l.client.Get(l.Context(), client.ObjectKeyFromObject(b), &service))
	others = append(others, &service)
	for _, object := range others {
		patch := []byte(`{"metadata":{"labels":{"other":"yes"},"annotations":{"other.test/note":"mine"}}}`)
		l.must(l.client.Patch(l.Context(), object, client.RawPatch(types.MergePatchType, patch), client.FieldOwner("other")))
	}
	l.expectConverged(b)
	for _, object := range others {
		l.must(l.client.Get(l.Context(), client.ObjectKeyFromObject(object), object))
		if object.GetLabels()["other"] != "yes" || object.GetAnnotations()["other.test/note"] != "mine" {
			t.Errorf("%T lost what somebody else wrote: %v %v", object, object.GetLabels(), object.GetAnnotations())
		}
	}
}

func TestPVCsAreRetainedAndReused(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	was, id := l.claims(b), l.read(b).Status.ClusterID
	l.must(l.client.Delete(l.Context(), b))
	l.brokerGone(b)
	l.eventually("pods are gone", func() error {
		l.must(l.pods.Collect(l.Context()))
		if pods := l.uids(b); len(pods) > 0 {
			return fmt.Errorf("there are %v", pods)
		}
		return nil
	})
	if is := l.claims(b); !maps.Equal(is, was) {
		t.Fatalf("claims were %v, are %v", was, is)
	}
	again := l.create(l.newBroker())
	l.settled(again)
	if is := l.claims(again); !maps.Equal(is, was) {
		t.Errorf("claims were %v, are %v", was, is)
	}
	if is := l.read(again).Status.ClusterID; is != id {
		t.Errorf("cluster %s, was %s", is, id)
	}
}

func TestPodsWithTerminatingPVCsKeepRunning(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	was := l.uids(b)
	for name := range l.claims(b) {
		claim := l.claim(name)
		if claim.Annotations["kustomize.toolkit.fluxcd.io/prune"] != "disabled" {
			t.Errorf("%s has the annotations %v", name, claim.Annotations)
		}
		l.must(l.client.Delete(l.Context(), claim))
	}
	l.until(b, "Healthy=False/ClaimTerminating", "StorageReady=False/ClaimTerminating")
	for _, change := range []func(*v1alpha1.FelixBroker){
		func(b *v1alpha1.FelixBroker) { b.Spec.State = v1alpha1.StateHibernated },
		func(b *v1alpha1.FelixBroker) {
			b.Spec.State, b.Spec.Image = v1alpha1.StateReconcile, "felix.test/felix:2"
		},
	} {
		l.edit(b, change)
		l.until(b, "Progressing=False/ClaimTerminating", "Ready=True")
	}
	l.must(l.client.Delete(l.Context(), b))
	l.until(b, "Progressing=False/Deleting")
	if stopped := changed(was, l.uids(b)); len(stopped) > 0 || len(l.read(b).Status.Volumes) != 3 {
		t.Errorf("stopped pods %v, volumes %v", stopped, l.read(b).Status.Volumes)
	}

	// The operator's own role lets it read the reclaim policy.
	for _, v := range l.read(b).Status.Volumes {
		volume := &corev1.PersistentVolume{}
		volume.Name = v.Volume
		l.must(l.client.Patch(l.Context(), volume, client.RawPatch(types.MergePatchType, []byte(`{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}`))))
	}
	l.brokerGone(b)
}

func TestPVCsAreDeletedByPolicy(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker(func(b *v1alpha1.FelixBroker) { b.Spec.Storage.WhenDeleted = v1alpha1.ClaimDelete }))
	l.settled(b)
	l.must(l.client.Delete(l.Context(), b))
	l.brokerGone(b)
	l.eventually("claims are gone", func() error {
		l.must(l.pods.Collect(l.Context()))
		if claims := l.claims(b); len(claims) > 0 {
			return fmt.Errorf("there are %v", claims)
		}
		return nil
	})
}

// brokerGone waits until a FelixBroker is deleted and its dependents are being garbage collected.
func (l *testEnv) brokerGone(b *v1alpha1.FelixBroker) {
	l.Helper()
	l.eventually(b.Name+" is gone", func() error {
		err := l.client.Get(l.Context(), client.ObjectKeyFromObject(b), &v1alpha1.FelixBroker{})
		if apierrors.IsNotFound(err) {
			return nil
		}
		return fmt.Errorf("it is there: %w", err)
	})
	l.must(l.pods.Collect(l.Context()))
}

func TestPVCsExpandWithoutRestarts(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	was, set := l.uids(b), l.statefulSet(b).UID
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.Storage.Size = resource.MustParse("2Gi") })
	l.eventually("claims and their template have the size", func() error {
		for name := range l.claims(b) {
			if is := l.claim(name).Status.Capacity[corev1.ResourceStorage]; is.String() != "2Gi" {
				return fmt.Errorf("%s has %s", name, is.String())
			}
		}
		var again appsv1.StatefulSet
		if err := l.client.Get(l.Context(), client.ObjectKeyFromObject(b), &again); err != nil {
			return err
		}
		is := again.Spec.VolumeClaimTemplates[0].Spec.Resources.Requests[corev1.ResourceStorage]
		if is.String() != "2Gi" {
			return fmt.Errorf("the template has %s", is.String())
		}
		return nil
	})
	l.until(b, "StorageReady=True")
	l.settled(b)
	if gone := changed(was, l.uids(b)); len(gone) > 0 {
		t.Errorf("replaced: %v", gone)
	}
	if l.statefulSet(b).UID == set {
		t.Error("the StatefulSet is the old one")
	}
	l.edit(b, replicas(4))
	l.settledAt(b, 4)
	if is := l.claim("data-fx-3").Spec.Resources.Requests[corev1.ResourceStorage]; is.String() != "2Gi" {
		t.Errorf("a new claim asks for %s", is.String())
	}
}

func TestNonExpandableStorageClassIsReported(t *testing.T) {
	l := newTestEnv(t)
	class := fixed
	b := l.create(l.newBroker(func(b *v1alpha1.FelixBroker) { b.Spec.Storage.StorageClassName = &class }))
	l.settled(b)
	was := l.uids(b)
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.Storage.Size = resource.MustParse("2Gi") })
	l.until(b, "StorageReady=False/ClassCannotExpand", "Ready=True")
	if gone := changed(was, l.uids(b)); len(gone) > 0 {
		t.Errorf("replaced: %v", gone)
	}
}

// strand pins a pod and its volume to a node that no longer exists.
func (l *testEnv) strand(pod string) {
	l.Helper()
	l.must(l.pods.Strand(l.Context(), "data-"+pod, "lost-"+l.namespace))
	l.pods.HoldPending(pod, true)
	l.deletePod(pod)
	l.eventually(pod+" waits for a machine", func() error {
		var is corev1.Pod
		if err := l.client.Get(l.Context(), types.NamespacedName{Namespace: l.namespace, Name: pod}, &is); err != nil {
			return err
		}
		if is.Status.Phase != corev1.PodPending || len(is.Status.Conditions) == 0 {
			return fmt.Errorf("it is %s", is.Status.Phase)
		}
		return nil
	})
}

func TestPVCOnLostNodeIsReplacedOnce(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	was := l.claims(b)
	l.strand("fx-2")
	l.until(b, "StorageReady=False/ClaimLost")
	if is := l.claims(b); !maps.Equal(is, was) {
		t.Fatal("a machine that may come back is not waited for")
	}
	l.clock.advance(2 * time.Minute)
	l.eventually("the claim is another one", func() error {
		if is := l.claims(b); len(is) != 3 || is["data-fx-2"] == was["data-fx-2"] {
			return fmt.Errorf("it is the same, or not there: %v", is)
		}
		return nil
	})
	now := l.claims(b)
	l.pods.HoldPending("fx-2", false)
	l.settled(b)
	if is := l.claims(b); !maps.Equal(is, now) {
		t.Error("it was replaced twice")
	}
	if changes := changed(was, now); !slices.Equal(changes, []string{"data-fx-2"}) {
		t.Errorf("replaced: %v", changes)
	}
}

func TestQuorumLossIsReportedWithoutRebootstrap(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	was, id := l.claims(b), l.read(b).Status.ClusterID
	l.strand("fx-1")
	l.strand("fx-2")
	l.until(b, "QuorumHealthy=False/QuorumLost", "Ready=False", "Healthy=False")
	l.clock.advance(time.Hour)
	brokers := l.brokers(b)
	brokers.ResetCounts()
	l.always("nothing is touched", observationPeriod, func() error {
		if is := l.claims(b); !maps.Equal(is, was) {
			return fmt.Errorf("claims were %v, are %v", was, is)
		}
		if n := brokers.Counts(); n.Writes > 0 {
			return fmt.Errorf("brokers were told: %v", n.Calls)
		}
		return nil
	})
	l.pods.HoldPending("fx-1", false)
	l.pods.HoldPending("fx-2", false)
	l.settled(b)
	if is := l.read(b).Status.ClusterID; is != id || brokers.ID() != id {
		t.Errorf("cluster %s, brokers say %s, was %s", is, brokers.ID(), id)
	}
}

func TestLostVolumesFormNoSecondCluster(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	brokers := l.brokers(b)
	for pod := range l.uids(b) {
		l.pods.HoldTerminating(pod, true)
		l.deletePod(pod)
		l.must(l.client.Delete(l.Context(), l.claim("data-"+pod)))
	}
	for _, pod := range brokers.Nodes() {
		l.eventually(pod+" has stopped", func() error { return stopped(brokers, pod) })
		brokers.Wipe(pod)
	}
	for i := range 3 {
		l.pods.HoldTerminating(fmt.Sprintf("fx-%d", i), false)
	}
	l.eventually("pods are back", func() error {
		if pods := l.uids(b); len(pods) < 3 {
			return fmt.Errorf("there are %v", pods)
		}
		return nil
	})
	l.until(b, "Ready=False")
	l.always("no cluster is founded", observationPeriod, func() error {
		if id := brokers.ID(); id != "" {
			return fmt.Errorf("there is cluster %s", id)
		}
		return nil
	})
}

func TestMemoryOnlyBrokersFormAClusterAgain(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker(func(b *v1alpha1.FelixBroker) { b.Spec.Storage = nil }))
	l.settled(b)
	id := l.read(b).Status.ClusterID
	for pod := range l.uids(b) {
		l.pods.HoldTerminating(pod, true)
		l.deletePod(pod)
	}
	l.eventually("all have forgotten", func() error {
		if is := l.brokers(b).ID(); is != "" {
			return fmt.Errorf("there is cluster %s", is)
		}
		return nil
	})
	for i := range 3 {
		l.pods.HoldTerminating(fmt.Sprintf("fx-%d", i), false)
	}
	l.eventually("there is another cluster", func() error {
		if is := l.read(b).Status.ClusterID; is == id {
			return fmt.Errorf("it is %s still", is)
		}
		return nil
	})
	l.settled(b)
	if claims := l.claims(b); !equality.Semantic.DeepEqual(claims, map[string]types.UID{}) {
		t.Errorf("claims: %v", claims)
	}
}

// stopped returns an error if the broker is running.
func stopped(brokers *fleettest.Sim, node string) error {
	for _, b := range brokers.Peek().Brokers {
		if b.Node == node && b.Up {
			return fmt.Errorf("%s runs", node)
		}
	}
	return nil
}
