//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	felixv1 "felix.dev/felix/api/v1alpha1"
)

// Two of three brokers lose their volumes. kubectl felix reports the loss and the options, and recreates the cluster
// only after a typed confirmation of the data loss.
func TestPluginRecovers(t *testing.T) {
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	long(t)
	b := fresh(t, "felix-e2e-recover")
	fb, err := b.get(suiteCtx)
	if err != nil {
		t.Fatal(err)
	}
	lost := fb.Status.ClusterID
	for _, n := range []string{"1", "2"} {
		pod := b.name + "-" + n
		if err := kube.Delete(suiteCtx, &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: "data-" + pod}}); err != nil {
			t.Fatal(err)
		}
		if err := kube.Delete(suiteCtx, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: pod}}, client.GracePeriodSeconds(0)); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, 3*time.Minute, "recover says what was lost", func(context.Context) error {
		out, errs, err := b.plugin("", "recover")
		if err == nil && !strings.Contains(out, "has lost quorum: 1 of 3") {
			err = errors.New(out)
		}
		if err != nil {
			return fmt.Errorf("%w\n%s", err, errs)
		}
		return nil
	})
	b.felix(t, []string{"recover"}, b.name+"-0: up, voter", b.name+"-1: lost, voter", "kubectl felix recover "+b.name+" --recreate", "all brokers from the same backup")
	b.requireFailure(t, []string{"recover", "--give-up", b.name + "-1"}, "has no quorum")
	phrase := fmt.Sprintf("lose all records of 1 streams of %s/%s", b.namespace, b.name)
	if _, errs, err := b.plugin("yes\n", "recover", "--recreate"); err == nil || containsAll(errs, "all records of stream "+b.stream, "PVC data-"+b.name+"-0", "To confirm, type: "+phrase, "not confirmed, nothing was changed") != nil {
		t.Errorf("not confirmed: %v\n%s", err, errs)
	}
	if fb, err = b.get(suiteCtx); err != nil || fb.Status.ClusterID != lost || fb.DeletionTimestamp != nil {
		t.Fatalf("something was done: %+v, %v", fb, err)
	}
	began := time.Now()
	file := filepath.Join(t.TempDir(), "saved.yaml")
	if out, errs, err := b.plugin(phrase+"\n", "recover", "--recreate", "--save", file, "--timeout", "3m"); err != nil || containsAll(out, "was recreated") != nil {
		t.Fatalf("recreate, as typed: %v\n%s%s", err, out, errs)
	}
	if saved, err := os.ReadFile(file); err != nil || containsAll(string(saved), "kind: FelixBroker", "name: "+b.name, "size: 1Gi") != nil {
		t.Errorf("what it was: %v\n%s", err, saved)
	}
	b.settled(t, 3, 3*time.Minute)
	measured("recover --recreate: serving again after", time.Since(began))
	if fb, err = b.get(suiteCtx); err != nil || fb.Status.ClusterID == lost || fb.Spec.DeletionPolicy != felixv1.BrokerProtect {
		t.Errorf("made again: cluster %s, deletion policy %s, %v", fb.Status.ClusterID, fb.Spec.DeletionPolicy, err)
	}
	b.felix(t, []string{"pub", b.stream, "again", "--account", "load"})
	b.felix(t, []string{"sub", b.stream, "--from", "earliest", "--count", "1", "--account", "load"}, "again")
}

// A broker's pod cannot be scheduled and its volume is abandoned. The command reports what is lost, and the broker
// returns empty and replicates from the others.
func TestPluginAbandonsVolume(t *testing.T) {
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	long(t)
	b := shared(t)
	pod := b.name + "-2"
	node, claims := b.pods(t)[pod].Spec.NodeName, b.claimIDs(t)
	b.underLoad(t, "a volume is given up", func() {
		cordon(t, node, true)
		defer cordon(t, node, false)
		if err := kube.Delete(suiteCtx, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: pod}}); err != nil {
			t.Fatal(err)
		}
		eventually(t, 2*time.Minute, "recover names the pod that has no machine", func(context.Context) error {
			out, _, err := b.plugin("", "recover")
			if err != nil {
				return err
			}
			return containsAll(out, "has quorum but is degraded", pod+": down, voter; pod cannot be scheduled: ", "PVC data-"+pod+" is bound to volume", "--give-up "+pod)
		})
		eventually(t, time.Minute, "the status of a broker that has no machine", func(context.Context) error {
			out, _, err := b.plugin("", "status")
			if err != nil {
				return err
			}
			return containsAll(out, "Pending: ", "2 of 3 brokers ready", b.name+"-2!")
		})
		b.felix(t, []string{"top", "--once"}, b.name+"-0", pod+": Pending: ")
		if out, errs, err := b.plugin("", "logs", "--tail", "1"); err != nil || containsAll(out, b.name+"-0 ", b.name+"-1 ") != nil || containsAll(errs, pod+": Pending: ", pod+": no log lines found") != nil {
			t.Errorf("logs: %v, %s%s", err, out, errs)
		}
		b.requireFailure(t, []string{"recover", "--give-up", b.name + "-0"}, b.name+"-0 is up")
		phrase := "lose the volume of " + pod
		if _, errs, err := b.plugin("y\n", "recover", "--give-up", pod); err == nil || containsAll(errs, "no records: all data on this broker is replicated", "To confirm, type: "+phrase, "nothing was changed") != nil {
			t.Errorf("not confirmed: %v\n%s", err, errs)
		}
		if now := b.claimIDs(t); now["data-"+pod] != claims["data-"+pod] {
			t.Error("the claim is another one")
		}
		if out, errs, err := b.plugin(phrase+"\n", "recover", "--give-up", pod); err != nil || containsAll(out, "deleted PVC data-"+pod, "the broker will rejoin with an empty volume") != nil {
			t.Fatalf("confirmed: %v\n%s%s", err, out, errs)
		}
		cordon(t, node, false)
		b.settled(t, 3, 4*time.Minute)
	})
	if now := b.claimIDs(t); now["data-"+pod] == claims["data-"+pod] || now["data-"+b.name+"-0"] != claims["data-"+b.name+"-0"] {
		t.Errorf("claims %v, before %v", now, claims)
	}
	b.felix(t, []string{"recover"}, "there is nothing to recover")
}

// cordon marks a node unschedulable, or reverts that.
func cordon(t *testing.T, node string, off bool) {
	t.Helper()
	kube.patch(t, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: node}}, fmt.Sprintf(`{"spec":{"unschedulable":%t}}`, off))
}
