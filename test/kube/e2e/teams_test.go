//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	felixv1 "felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

// team is a namespace whose administrator has no permission elsewhere.
type team struct {
	*broker // only its namespace is the team's

	platform *broker
}

func newTeam(t *testing.T, platform *broker, namespace string) *team {
	t.Helper()
	testkit.Must(t, kube.createNamespace(suiteCtx, namespace))
	platform.administratorToken(t, namespace)
	return &team{broker: &broker{namespace: namespace}, platform: platform}
}

// as returns arguments of kubectl or the plugin, with those that select the team's administrator.
func (m *team) as(args ...string) []string {
	return append([]string{"--as=system:serviceaccount:" + m.namespace + ":administrator"}, args...)
}

func (m *team) kubectl(t *testing.T, stdin string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(suiteCtx, "kubectl", m.as(append([]string{"-n", m.namespace}, args...)...)...)
	cmd.Stdin = strings.NewReader(stdin)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("kubectl %v in %s: %v\n%s", args, m.namespace, err, out)
	}
}

// applySample applies a file of the guide, with the names that the tests use.
func (m *team) applySample(t *testing.T, file string) {
	t.Helper()
	text, err := os.ReadFile("../../../config/samples/shared/" + file)
	testkit.Must(t, err)
	p := m.platform
	names := strings.NewReplacer(
		"felix.platform", p.name+"."+p.namespace, "felix.dev/platform/felix", p.audience(), "namespace: platform", "namespace: "+p.namespace,
		"  name: felix\n", "  name: "+p.name+"\n", "[felix]", "["+p.name+"]", ":team-", ":felix-e2e-shop-", "felix:latest", env.image)
	m.kubectl(t, names.Replace(string(text)), "apply", "-f", "-")
}

func (m *team) awaitReason(t *testing.T, name, reason string) {
	t.Helper()
	eventually(t, time.Minute, "FelixStream "+name+" to be "+reason, func(ctx context.Context) error {
		var s felixv1.FelixStream
		err := kube.get(ctx, m.namespace, name, &s)
		if c := meta.FindStatusCondition(s.Status.Conditions, felixv1.ConditionReady); err == nil && (c == nil || c.Reason != reason) {
			err = fmt.Errorf("got %+v", c)
		}
		return err
	})
}

func (m *team) wantRecords(t *testing.T, want string, target ...string) {
	t.Helper()
	args := m.as(append([]string{"sub", "--account=shop", "--from=earliest", "--to-end"}, target...)...)
	if got := m.felix(t, args); !strings.HasSuffix(got, want) || strings.Contains(strings.TrimSuffix(got, want), "from-") {
		t.Errorf("read %v in %s: got %q, want only %q", target, m.namespace, got, want)
	}
}

// Follows docs/guides/shared-clusters.md.
func TestTeamsShareACluster(t *testing.T) {
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	core := shared(t)
	owner, a, b := newTeam(t, core, core.namespace), newTeam(t, core, "felix-e2e-shop-a"), newTeam(t, core, "felix-e2e-shop-b")
	a.applySample(t, "team.yaml")
	a.awaitReason(t, "orders", felixv1.ReasonNotGranted)
	owner.applySample(t, "platform.yaml")
	b.applySample(t, "team.yaml")
	for _, m := range []*team{a, b} {
		eventually(t, time.Minute, "the stream of "+m.namespace, func(ctx context.Context) error { return m.streamReady(ctx, "orders") })
	}

	a.applySample(t, "team-client.yaml")
	b.felix(t, b.as("pub", "orders", "from-b", "--account=shop"))
	eventually(t, time.Minute, "the client pod to publish", func(ctx context.Context) error {
		var pod corev1.Pod
		err := kube.get(ctx, a.namespace, "shop", &pod)
		if err == nil && pod.Status.Phase != corev1.PodSucceeded {
			err = fmt.Errorf("got %+v", pod.Status)
		}
		return err
	})
	b.felix(t, b.as("streams", "-o", "wide"), "orders", "True", core.name+"."+core.namespace)
	core.felix(t, []string{"streams"}, "SHARED", a.namespace+"/orders", b.namespace+"/orders")

	ordersOfA := []string{"--broker", core.name + "." + core.namespace, "--wire", a.namespace + "/default/orders", "--account=administrator"}
	b.requireFailure(t, b.as(append([]string{"pub", "from-an-intruder"}, ordersOfA...)...), "forbidden")
	if out, errs, err := b.plugin("", b.as(append([]string{"sub", "--from=earliest", "--to-end"}, ordersOfA...)...)...); err == nil || !strings.Contains(out+errs, "forbidden") {
		t.Errorf("subscribe to another team's stream: got %v, %q and %q, want forbidden", err, out, errs)
	}
	b.kubectl(t, fmt.Sprintf(`{apiVersion: felix.dev/v1alpha1, kind: FelixStream, metadata: {name: theirs}, spec: {
		brokerRef: {name: %s, namespace: %s}, tenant: %s, streamName: orders, durability: Quorum, adoptionPolicy: Adopt, deletionPolicy: Delete}}`,
		core.name, core.namespace, a.namespace), "apply", "-f", "/dev/stdin")
	b.awaitReason(t, "theirs", felixv1.ReasonInvalid)
	b.kubectl(t, "", "delete", "felixstream", "theirs", "--timeout=1m")
	b.wantRecords(t, "from-b\n", "orders")

	t.Run("through relays", func(t *testing.T) {
		long(t)
		pool := core.newRelays(t, 1, nil)
		a.applySample(t, "team-relays.yaml")
		connection := pool.name + "." + core.namespace
		eventually(t, time.Minute, "the relays' ConfigMap", func(ctx context.Context) error {
			return kube.get(ctx, a.namespace, connection, &corev1.ConfigMap{})
		})
		throughRelays := []string{"--broker", connection, "--wire", a.namespace + "/default/orders"}
		a.wantRecords(t, "from-a-pod\n", throughRelays...)
		eventually(t, time.Minute, "the relays' ConfigMap", func(ctx context.Context) error {
			return kube.get(ctx, b.namespace, connection, &corev1.ConfigMap{})
		})
		b.requireFailure(t, b.as(append([]string{"pub", "from-an-intruder", "--account=administrator"}, throughRelays...)...), "forbidden")
	})

	b.kubectl(t, "", "patch", "felixstream", "orders", "--type=merge", "-p", `{"spec":{"deletionPolicy":"Delete"}}`)
	eventually(t, time.Minute, "the finalizer", func(ctx context.Context) error { return b.streamReady(ctx, "orders") })
	owner.kubectl(t, "", "delete", "rolebinding", "felix-teams")
	testkit.Must(t, kube.Delete(suiteCtx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: b.namespace}}))
	a.wantRecords(t, "from-a-pod\n", "orders")
	eventually(t, 2*time.Minute, "the deletion of the stream", func(ctx context.Context) error {
		return gone(ctx, b.namespace, "orders", &felixv1.FelixStream{})
	})
	if out := core.felix(t, []string{"streams"}, a.namespace+"/orders"); strings.Contains(out, b.namespace) {
		t.Errorf("list the streams after deleting a namespace: got\n%s\nwant none of %s", out, b.namespace)
	}

	a.kubectl(t, "", "patch", "felixstream", "orders", "--type=merge", "-p", `{"spec":{"deletionPolicy":"Delete"}}`)
	a.awaitReason(t, "orders", felixv1.ReasonNotGranted)
	a.kubectl(t, "", "delete", "felixstream", "orders", "--timeout=1m")
	eventually(t, time.Minute, "the deletion of the ConfigMap", func(ctx context.Context) error {
		return gone(ctx, a.namespace, core.name+"."+core.namespace, &corev1.ConfigMap{})
	})
}
