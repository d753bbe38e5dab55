//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	felixv1 "felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

// onAddedNodes confines pods to the nodes from "cluster.sh add", whose taint keeps the pods of other tests away.
const onAddedNodes = `{"tolerations":[{"key":"felix.local/added","operator":"Exists"}],"nodeSelector":{"felix.local/added":"true"}}`

// TestReplaceEveryNode drains, deletes and erases the node of each broker, without waiting for Felix in between. The
// last successor reuses the name of its predecessor.
func TestReplaceEveryNode(t *testing.T) {
	long(t) // TestDrainKeepsSoleCopies replaces one node in CI
	mustHave(t, env.power, "E2E_POWER")
	b := &broker{namespace: "felix-e2e-nodes", name: "main", stream: streamName}
	nodes := []string{"n4", "n5", "n6", "n7", "n8"}
	t.Cleanup(func() {
		if t.Failed() {
			kube.saveDiagnostics(title(t))
		}
		mustExec(t, "kubectl", "delete", "namespace", b.namespace, "--wait=false", "--ignore-not-found")
		for _, node := range nodes {
			mustExec(t, env.power, "erase", node)
			mustExec(t, "kubectl", "delete", "node", node, "--ignore-not-found")
		}
		mustExec(t, "kubectl", "delete", "pods", "--all", "--force", "--wait=false", "--namespace", b.namespace)
	})
	mustExec(t, env.power, append([]string{"add", env.image}, nodes...)...)
	testkit.Must(t, kube.clearNamespace(suiteCtx, b.namespace))
	testkit.Must(t, kube.createNamespace(suiteCtx, b.namespace))
	testkit.Must(t, b.grant(suiteCtx, "load", "publish", "subscribe"))
	object, stream := b.object(), b.streamObject(b.stream, felixv1.DurabilityQuorum)
	object.Spec.PodTemplate = &felixv1.PodTemplate{Spec: &runtime.RawExtension{Raw: []byte(onAddedNodes)}}
	stream.Spec.Shards = shards
	testkit.Must(t, kube.Create(suiteCtx, object, owner))
	testkit.Must(t, kube.Create(suiteCtx, stream, owner))
	b.settled(t, 3, 3*time.Minute)

	b.replacingVolumes(t, "every node replaced", func() {
		old := b.nodeNames(t)
		for _, node := range old {
			began := time.Now()
			mustExec(t, "kubectl", "drain", node, "--delete-emptydir-data", "--timeout=4m")
			mustExec(t, env.power, "erase", node)
			mustExec(t, "kubectl", "delete", "node", node)
			t.Logf("removed %s in %s", node, time.Since(began).Round(time.Second))
		}
		mustExec(t, env.power, "add", env.image, old[len(old)-1])
	})
	if got := b.nodeNames(t); len(got) != 3 {
		t.Errorf("the brokers run on nodes %v, want three nodes", got)
	}
}

// nodeNames returns the distinct nodes of the broker's pods.
func (b *broker) nodeNames(t *testing.T) (names []string) {
	t.Helper()
	for _, p := range b.pods(t) {
		names = append(names, p.Spec.NodeName)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// TestChangeStorageClass moves a loaded cluster to smaller volumes of another StorageClass.
func TestChangeStorageClass(t *testing.T) {
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	long(t)
	const name, size = "felix-e2e-other", "512Mi"
	b := fresh(t, "felix-e2e-class")
	b.patch(t, fmt.Sprintf(`{"spec":{"storage":{"storageClassName":%q,"size":%q}}}`, name, size))
	b.requireFailure(t, []string{"replace-volume", "--outdated", "--timeout", "30s"}, "StorageClass "+name+" does not exist")

	var claims corev1.PersistentVolumeClaimList
	var class storagev1.StorageClass
	testkit.Must(t, kube.List(suiteCtx, &claims, client.InNamespace(b.namespace)))
	testkit.Must(t, kube.get(suiteCtx, "", *claims.Items[0].Spec.StorageClassName, &class))
	class.ObjectMeta = metav1.ObjectMeta{Name: name}
	testkit.Must(t, kube.Create(suiteCtx, &class))
	t.Cleanup(func() { testkit.Must(t, kube.Delete(context.WithoutCancel(suiteCtx), &class)) })

	b.replacingVolumes(t, "StorageClass changed", func() {
		out, err := b.pluginCommand(suiteCtx, "replace-volume", "--outdated", "--timeout", "8m").CombinedOutput()
		t.Logf("replace-volume:\n%s", out)
		testkit.Must(t, err)
		testkit.Must(t, containsAll(string(out), "1 of 3 volumes replaced", "the volumes are replaced"))
	})
	testkit.Must(t, kube.List(suiteCtx, &claims, client.InNamespace(b.namespace)))
	for _, c := range claims.Items {
		if got := c.Spec.Resources.Requests.Storage().String(); *c.Spec.StorageClassName != name || got != size {
			t.Errorf("PVC %s has %s of class %s, want %s of class %s", c.Name, got, *c.Spec.StorageClassName, size, name)
		}
	}
	b.felix(t, []string{"replace-volume", "--outdated"}, "all volumes match")
}

// replacingVolumes calls do under Durable and Quorum load. It verifies that every PVC is replaced and no record is lost.
func (b *broker) replacingVolumes(t *testing.T, what string, do func()) {
	t.Helper()
	durable := &broker{namespace: b.namespace, name: b.name, stream: "images"}
	stream := b.streamObject(durable.stream, felixv1.DurabilityDurable)
	stream.Spec.Shards = 3
	testkit.Must(t, kube.Create(suiteCtx, stream, owner))
	eventually(t, time.Minute, "the Durable stream", durable.ready)
	before, quorumLoad, durableLoad := b.claimIDs(t), b.startLoad(t, lightLoad), durable.startLoad(t, lightLoad)
	quorumLoad.during(t, what+", Quorum", func() {
		durableLoad.during(t, what+", Durable", func() {
			do()
			b.settled(t, 3, 4*time.Minute)
		})
	})
	for name, id := range b.claimIDs(t) {
		if before[name] == id {
			t.Errorf("PVC %s still has UID %s, want a new PVC", name, id)
		}
	}
}

func mustExec(t *testing.T, program string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(suiteCtx), 5*time.Minute)
	defer cancel()
	if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
}
