//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	felixv1 "felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

const waitingValues = `
image: {repository: %q, tag: %q}
watchNamespaces: [%s]
rbac: {userRoles: false}
wait: {enabled: true}
brokers:
  main:
    spec:
      replicas: 3
      storage: {size: 1Gi}
      resources: {requests: {cpu: 50m, memory: 128Mi}, limits: {memory: 768Mi}}
streams:
  orders: {spec: {brokerRef: {name: main}, durability: Quorum, shards: 2, retention: {maxAge: 720h}, unsetPolicy: Reset}}
caches:
  sessions: {spec: {brokerRef: {name: main}}}
`

// TestChart runs the same rollbacks with one broker.
func TestHelmRollsBackACrashingUpgrade(t *testing.T) {
	long(t)
	mustHave(t, env.helm, "E2E_HELM")
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	testkit.Must(t, kube.clearNamespace(suiteCtx, chartNamespace))
	testkit.Must(t, kube.createNamespace(suiteCtx, chartNamespace))
	defer func() { testkit.Must(t, kube.clearNamespace(suiteCtx, chartNamespace)) }()
	// Stop the other tests' operator, which would reconcile the same objects.
	scaleOperator(t, 0)
	defer scaleOperator(t, 1)

	repository, tag, _ := strings.Cut(env.image, ":")
	values := filepath.Join(t.TempDir(), "values.yaml")
	testkit.Must(t, os.WriteFile(values, fmt.Appendf(nil, waitingValues, repository, tag, chartNamespace), 0o600))
	b := &broker{namespace: chartNamespace, name: "main", stream: "orders"}

	helm(t, "install", chartFolder, "--values", values, "--take-ownership", "--force-conflicts", "--wait", "--timeout", "4m")
	defer helm(t, "uninstall", "--wait", "--timeout", "2m")
	b.requireReadyPods(t, 3, "installation")
	b.rollBackUpgrades(t, 3)
}

func (b *broker) requireReadyPods(t *testing.T, replicas int, after string) {
	t.Helper()
	pods := b.pods(t)
	for i := range replicas {
		if name := fmt.Sprintf("%s-%d", b.name, i); !podReady(pods[name]) {
			t.Fatalf("Helm finished the %s before pod %s was ready", after, name)
		}
	}
}

// rollBackUpgrades rolls back an upgrade that crashes the brokers, and then one that has added shards. The release must
// have wait.enabled, and the stream "orders" with two shards.
func (b *broker) rollBackUpgrades(t *testing.T, replicas int) {
	t.Helper()
	testkit.Must(t, b.grant(suiteCtx, "shop", "publish", "subscribe"))
	var records []string
	publish := func() { // enough keys to reach every shard
		args := []string{"pub", b.stream, "--account", "shop"}
		for range 32 {
			record := fmt.Sprintf("%02d", len(records))
			records, args = append(records, record), append(args, "key"+record+":"+record)
		}
		b.felix(t, append(args, "--", "--key-separator", ":"))
	}
	stream := func() (s felixv1.FelixStream) {
		testkit.Must(t, kube.get(suiteCtx, b.namespace, b.stream, &s))
		return s
	}
	upgrade := func(maxAge string, more ...string) []string {
		return append(more, chartFolder, "--reuse-values", "--force-conflicts", "--wait", "--rollback-on-failure", "--timeout", "20m",
			"--set", "streams.orders.spec.shards=4,streams.orders.spec.retention.maxAge="+maxAge)
	}
	publish()
	pods, original := b.podIDs(t), stream()

	began := time.Now()
	out, err := tryHelm(t, "upgrade", upgrade("1m", "--set-json",
		`brokers.main.spec.podTemplate={"spec":{"containers":[{"name":"felix","env":[{"name":"FELIX_FLUSH_DELAY","value":"bogus"}]}]}}`)...)
	measured("crashing helm upgrade and its rollback", time.Since(began))
	t.Log(out)
	for _, want := range []string{"stalled (BrokerNotRecovering)", "FELIX_FLUSH_DELAY: ", "is not a duration", "orders: not applied", "has been rolled back"} {
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("helm upgrade ended with %v, want a failure that prints %q", err, want)
		}
	}
	if got := stream().Generation; got != original.Generation {
		t.Errorf("the FelixStream's generation after the failed upgrade: got %d, want %d", got, original.Generation)
	}
	b.requireReadyPods(t, replicas, "rollback")
	if n := b.replaced(t, pods); n != 1 {
		t.Errorf("the upgrade and its rollback replaced %d pods, want 1", n)
	}
	if replicas > 1 {
		b.settled(t, replicas, time.Minute)
	}
	fb, err := b.get(suiteCtx)
	testkit.Must(t, err)
	testkit.Must(t, hasCondition(fb.Status.Conditions, fb.Generation, felixv1.ConditionStalled, metav1.ConditionFalse))

	began = time.Now()
	helm(t, "upgrade", upgrade("1h")...)
	publish()
	out = helm(t, "rollback", "--force-conflicts", "--wait", "--timeout", "4m")
	measured("helm upgrade that adds shards, and its rollback", time.Since(began))
	t.Log(out)
	// The condition would also name a retention that the brokers had not restored.
	c := meta.FindStatusCondition(stream().Status.Conditions, felixv1.ConditionMatchesSpec)
	if c == nil || !strings.Contains(c.Message, "shards") || strings.Contains(c.Message, "maxAge") || !strings.Contains(out, c.Message) {
		t.Errorf("MatchesSpec after the rollback: got %v, want a message that names only the shards and that Helm printed", c)
	}
	got := strings.Fields(b.felix(t, []string{"sub", b.stream, "--from", "earliest", "--to-end", "--account", "shop"}))
	if slices.Sort(got); !slices.Equal(got, records) {
		t.Errorf("records after both rollbacks: got %q, want %q", got, records)
	}
}
