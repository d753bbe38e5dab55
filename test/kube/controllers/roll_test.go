//go:build controllers

package controllers

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

func TestBadImageHaltsUpdateAtFirstPod(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	was := l.uids(b)
	l.pods.BreakImage("felix.test/felix:bad", true)
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.Image = "felix.test/felix:bad" })
	l.until(b, "Progressing=False/BrokerNotRecovering", "Healthy=False")
	l.always("one pod only", observationPeriod, func() error {
		if gone := changed(was, l.uids(b)); len(gone) > 1 {
			return fmt.Errorf("pods were replaced: %v", gone)
		}
		return want(l.read(b).Status.Conditions, "Ready=True")
	})
	// Rolling back still works.
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.Image = "felix.test/felix:1" })
	l.settled(b)
	if gone := changed(was, l.uids(b)); len(gone) > 1 {
		t.Errorf("pods were replaced: %v", gone)
	}
}

func TestJoiningBrokerIsNotRestarted(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	brokers := l.brokers(b)
	was := l.uids(b)
	// Keep the restarted pod from recovering until the test has identified it as the lagging one.
	for pod := range was {
		l.pods.HoldTerminating(pod, true)
	}
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.Image = "felix.test/felix:2" })
	var first string
	l.eventually("a pod is restarted", func() error {
		if gone := changed(was, l.uids(b)); len(gone) > 0 {
			first = gone[0]
			return nil
		}
		return fmt.Errorf("none yet")
	})
	brokers.SetInSync(first, false)
	for pod := range was {
		l.pods.HoldTerminating(pod, false)
	}
	var uid types.UID
	l.eventually(first+" is back", func() error {
		if uid = l.uids(b)[first]; uid == "" {
			return fmt.Errorf("not yet")
		}
		return nil
	})
	l.always(first+" is the only one, and stays", observationPeriod, func() error {
		is := l.uids(b)
		if gone := changed(was, is); is[first] != uid || len(gone) > 1 {
			return fmt.Errorf("%s is %s and was %s; replaced: %v", first, is[first], uid, gone)
		}
		return nil
	})
	l.until(b, "Progressing=True/WaitingForSync")
	brokers.SetInSync(first, true)
	l.settled(b)
	if gone := changed(was, l.uids(b)); len(gone) != 3 {
		t.Errorf("replaced: %v", gone)
	}
}

func TestDeletedObjectsAreRecreatedDuringHaltedUpdate(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	l.pods.BreakImage("felix.test/felix:bad", true)
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.Image = "felix.test/felix:bad" })
	l.until(b, "Progressing=False/BrokerNotRecovering")
	var service corev1.Service
	key := types.NamespacedName{Namespace: l.namespace, Name: desired.HeadlessServiceName(b)}
	l.must(l.client.Get(l.Context(), key, &service))
	l.must(l.client.Delete(l.Context(), &service))
	var secret corev1.Secret
	secretKey := types.NamespacedName{Namespace: l.namespace, Name: desired.PeerSecretName(b)}
	l.must(l.client.Get(l.Context(), secretKey, &secret))
	l.must(l.client.Delete(l.Context(), &secret))
	l.eventually("the Service and the Secret are back", func() error {
		var again corev1.Service
		if err := l.client.Get(l.Context(), key, &again); err != nil {
			return err
		}
		return l.client.Get(l.Context(), secretKey, &corev1.Secret{})
	})
}

func TestMissingPodsDoNotLowerReplicas(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	film := l.record(b)
	l.deletePod("fx-1")
	l.settled(b)
	if steps := film.steps(); steps != "" && steps != "3" {
		t.Errorf("replicas were %s", steps)
	}
}

func TestSingleBrokerIsRestarted(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker(single))
	l.settled(b)
	was := l.uids(b)
	if grace := *l.statefulSet(b).Spec.Template.Spec.TerminationGracePeriodSeconds; grace > 300 {
		t.Errorf("a pod may take %d s to end", grace)
	}
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.Image = "felix.test/felix:2" })
	l.settled(b)
	if gone := changed(was, l.uids(b)); len(gone) != 1 {
		t.Errorf("replaced: %v", gone)
	}
}

// single sets a FelixBroker to one replica.
func single(b *v1alpha1.FelixBroker) {
	b.Spec.Replicas, b.Spec.Voters = new(int32(1)), new(int32(1))
	b.Spec.Quorum = &v1alpha1.Quorum{ReplicationFactor: new(int32(1))}
}

func TestStuckTerminatingPodIsReported(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	l.pods.HoldTerminating("fx-2", true)
	l.deletePod("fx-2")
	l.until(b, "Progressing=True/Terminating")
	l.pods.HoldTerminating("fx-2", false)
	l.settled(b)
}

func TestLeadersAreBalancedAfterUpdate(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.Image = "felix.test/felix:2" })
	l.settled(b)
	l.eventually("leaders are even", func() error {
		least, most := int(^uint(0)>>1), 0
		status := l.brokers(b).Peek()
		for _, broker := range status.Brokers {
			least, most = min(least, broker.Leads), max(most, broker.Leads)
		}
		// Allow for the additional leader of the metadata group.
		if most-least > 2 {
			return fmt.Errorf("one leads %d, another %d", least, most)
		}
		return nil
	})
}

func TestRollingUpdateRestartsLeaderLast(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	leader := l.read(b).Status.MetadataLeader
	was := l.uids(b)
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.Image = "felix.test/felix:2" })
	l.eventually("two are replaced", func() error {
		gone := changed(was, l.uids(b))
		status := l.brokers(b).Peek()
		down := 0
		for _, broker := range status.Brokers {
			if !broker.Up {
				down++
			}
		}
		if down > 1 {
			l.Fatalf("%d brokers are down at a time", down)
		}
		if len(gone) < 2 {
			return fmt.Errorf("replaced: %v", gone)
		}
		for _, name := range gone {
			if name == leader && len(gone) < 3 {
				l.Fatalf("the leader %s is not the last: %v", leader, gone)
			}
		}
		return nil
	})
	l.settled(b)
}

func TestOperatorUpgradeRestartsNoPods(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	was := l.uids(b)
	film := l.record(b)
	l.stopOperator()
	l.startOperator()
	l.expectConverged(b)
	if gone := changed(was, l.uids(b)); len(gone) > 0 {
		t.Errorf("replaced: %v", gone)
	}
	if r := film.revisions(); len(r) > 1 {
		t.Errorf("the pod template was %v", r)
	}
}
