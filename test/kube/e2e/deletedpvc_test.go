//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	felixv1 "felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/test/release/newcomer"
)

// TestDeletedPVCsAreSaved deletes the PVCs of running brokers, requests each kind of stop, and then runs the manual's
// commands to save the volumes.
func TestDeletedPVCsAreSaved(t *testing.T) {
	long(t)
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	t.Parallel()
	const brokers, durable = 4, "images" // the fourth broker makes a scale-down possible
	b := fresh(t, "felix-e2e-deleted-pvcs")
	b.patch(t, `{"spec":{"replicas":4}}`)
	testkit.Must(t, kube.Create(suiteCtx, b.streamObject(durable, felixv1.DurabilityDurable), owner))
	b.settled(t, brokers, 3*time.Minute)
	eventually(t, time.Minute, "the Durable stream", func(ctx context.Context) error { return b.streamReady(ctx, durable) })
	for _, stream := range []string{b.stream, durable} {
		b.felix(t, []string{"pub", stream, "saved-" + stream, "--account", "load"})
	}
	before, err := b.get(suiteCtx)
	testkit.Must(t, err)
	pods := b.podIDs(t)

	b.deleteClaims(t)
	b.awaitReason(t, felixv1.ConditionHealthy, felixv1.ReasonClaimTerminating)
	b.felix(t, []string{"recover"}, "has terminating PVCs", before.Status.Volumes[0].Volume)
	for pod := range pods {
		eviction := &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: pod}}
		// The client would retry a refused eviction.
		err := kube.kube.PolicyV1().RESTClient().Post().AbsPath("/api/v1").Namespace(b.namespace).Resource("pods").Name(pod).SubResource("eviction").
			MaxRetries(0).Body(eviction).Do(suiteCtx).Error()
		if !apierrors.IsTooManyRequests(err) {
			t.Fatalf("evicting %s: %v, want a refusal by the disruption budget", pod, err)
		}
	}
	b.requireFailure(t, []string{"hibernate", "--wait", "--timeout", "30s"}, "is terminating")
	for _, change := range []string{`{"spec":{"state":"Hibernated"}}`, `{"spec":{"state":"Reconcile","replicas":3}}`} {
		b.patch(t, change)
		b.awaitReason(t, felixv1.ConditionProgressing, felixv1.ReasonClaimTerminating)
	}
	b.patch(t, `{"spec":{"replicas":4}}`)
	b.requireFailure(t, []string{"restart", "--wait", "--timeout", "30s"}, felixv1.ReasonClaimTerminating)
	if b.requireNoRestarts(t, pods); t.Failed() {
		return
	}

	b.followManual(t, "../../../docs/operations/deleted-pvcs.md")
	b.settled(t, brokers, 3*time.Minute)
	after, err := b.get(suiteCtx)
	testkit.Must(t, err)
	if after.Status.ClusterID != before.Status.ClusterID || fmt.Sprint(after.Status.Volumes) != fmt.Sprint(before.Status.Volumes) {
		t.Errorf("cluster %s on %v, was %s on %v", after.Status.ClusterID, after.Status.Volumes, before.Status.ClusterID, before.Status.Volumes)
	}
	for _, stream := range []string{b.stream, durable} {
		b.felix(t, []string{"sub", stream, "--from", "earliest", "--count", "1", "--account", "load"}, "saved-"+stream)
	}

	// Deleting the FelixBroker comes last, because it cannot be cancelled.
	for _, v := range after.Status.Volumes {
		kube.patch(t, &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: v.Volume}}, `{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}`)
	}
	pods = b.podIDs(t)
	b.deleteClaims(t)
	b.patch(t, `{"spec":{"deletionPolicy":"Delete"}}`)
	testkit.Must(t, kube.Delete(suiteCtx, after))
	b.awaitReason(t, felixv1.ConditionProgressing, felixv1.ReasonDeleting)
	always(t, 2*time.Second, "the pods keep running", func(ctx context.Context) error { return b.allReady(ctx, brokers) })
	b.requireNoRestarts(t, pods)
}

func (b *broker) deleteClaims(t *testing.T) {
	t.Helper()
	testkit.Must(t, kube.DeleteAllOf(suiteCtx, &corev1.PersistentVolumeClaim{}, client.InNamespace(b.namespace)))
}

// awaitReason waits until a condition is False with a reason, for the current spec.
func (b *broker) awaitReason(t *testing.T, condition, reason string) {
	t.Helper()
	eventually(t, 30*time.Second, condition+" reports "+reason, func(ctx context.Context) error {
		fb, err := b.get(ctx)
		if err == nil {
			err = hasCondition(fb.Status.Conditions, fb.Generation, condition, metav1.ConditionFalse)
		}
		if err != nil {
			return err
		}
		if c := meta.FindStatusCondition(fb.Status.Conditions, condition); c.Reason != reason {
			return fmt.Errorf("%s: %s", c.Reason, c.Message)
		}
		return nil
	})
}

// followManual runs the marked commands of a page for the broker, in its namespace.
func (b *broker) followManual(t *testing.T, page string) {
	t.Helper()
	blocks, err := newcomer.ReadPath(page, newcomer.Cluster)
	testkit.Must(t, err)
	blocks[0].Text = strings.Replace(blocks[0].Text, "name=felix\n", "name="+b.name+"\n", 1)

	config, err := clientcmd.LoadFromFile(os.Getenv("KUBECONFIG"))
	testkit.Must(t, err)
	for _, c := range config.Contexts {
		c.Namespace = b.namespace
	}
	dir := t.TempDir()
	kubeconfig := filepath.Join(dir, "kubeconfig")
	testkit.Must(t, clientcmd.WriteToFile(*config, kubeconfig))
	testkit.Must(t, os.Symlink(os.Getenv("E2E_PLUGIN"), filepath.Join(dir, "kubectl-felix")))

	ctx, cancel := context.WithTimeout(suiteCtx, 5*time.Minute)
	defer cancel()
	shell := newcomer.Shell{Dir: dir, Env: append(os.Environ(), "KUBECONFIG="+kubeconfig, "PATH="+dir+":"+os.Getenv("PATH"))}
	_, err = shell.Run(ctx, blocks)
	testkit.Must(t, err)
}
