//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	felixv1 "felix.dev/felix/api/v1alpha1"
	felix "felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// newMemoryBroker creates a single broker with a Memory stream, in a namespace that is deleted after the test.
func newMemoryBroker(t *testing.T, namespace, memory string, shardCount int32, change func(*felixv1.FelixBrokerSpec)) *broker {
	t.Helper()
	b := &broker{namespace: namespace, name: "main", stream: streamName}
	testkit.Must(t, kube.clearNamespace(suiteCtx, namespace))
	testkit.Must(t, kube.createNamespace(suiteCtx, namespace))
	t.Cleanup(func() {
		if t.Failed() {
			kube.saveDiagnostics(title(t))
		}
		_ = kube.Delete(context.WithoutCancel(suiteCtx), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}})
	})
	testkit.Must(t, b.grant(suiteCtx, "load", "publish", "subscribe"))
	fb, stream, one := b.object(), b.streamObject(b.stream, felixv1.DurabilityMemory), new(int32(1))
	fb.Spec.Replicas, fb.Spec.Voters, fb.Spec.Quorum = one, one, &felixv1.Quorum{ReplicationFactor: one, Groups: one}
	fb.Spec.Resources.Limits[corev1.ResourceMemory], stream.Spec.Shards = resource.MustParse(memory), shardCount
	change(&fb.Spec)
	testkit.Must(t, kube.Create(suiteCtx, fb, owner))
	testkit.Must(t, kube.Create(suiteCtx, stream, owner))
	eventually(t, 3*time.Minute, "the broker and its stream are ready", b.ready)
	return b
}

func TestPodServesTenThousandConnections(t *testing.T) {
	long(t)
	const connections = 10_000
	b := newMemoryBroker(t, "felix-e2e-connections", "2Gi", 1, func(spec *felixv1.FelixBrokerSpec) {
		spec.Limits = felixv1.Limits{Connections: 16_000, ConnectionsPerAddress: 16_000}
	})
	before := b.podIDs(t)
	host := fmt.Sprintf("%[1]s-0.%[1]s-brokers.%[2]s.svc", b.name, b.namespace)
	alias := corev1.HostAlias{IP: b.pods(t)[b.name+"-0"].Status.PodIP, Hostnames: []string{host, b.name + "." + b.namespace + ".svc"}}
	start := func(args ...string) *load {
		return b.startLoad(t, func(pod *corev1.Pod) {
			pod.Spec.HostAliases = []corev1.HostAlias{alias} // saves several DNS queries per connection
			c := &pod.Spec.Containers[0]
			c.Args = append(c.Args, "--run", "connections", "--publishers", "1", "--first", host+":5000")
			c.Args = append(c.Args, args...)
		})
	}
	crowd := start("--idle", "--crowd", strconv.Itoa(connections), "--connections", strconv.Itoa(connections))
	took := eventually(t, 10*time.Minute, "every client has subscribed", func(ctx context.Context) error {
		r, err := crowd.report(ctx)
		if err == nil && r.Crowd.Subscriptions < connections {
			return fmt.Errorf("%d have; errors: %v", r.Crowd.Subscriptions, r.Trouble)
		}
		return err
	})
	measured("10,000 clients connected to one pod in", took)
	start("--rate", "1", "--once", "1")
	crowd.caughtUp(t, 1)
	open, err := b.metricByPod(suiteCtx, "felix_connections")
	if err != nil || total(open) < connections {
		t.Errorf("felix_connections: got %v, %v; want at least %d", open, err, connections)
	}
	b.requireNoRestarts(t, before)
}

func TestMemoryFollowsAnInPlaceResize(t *testing.T) {
	long(t)
	b := newMemoryBroker(t, "felix-e2e-resize", "1Gi", 15, func(spec *felixv1.FelixBrokerSpec) {
		spec.Listeners = []felixv1.Listener{
			{Name: "quic", Port: 5000},
			{Name: "outside", Port: 6000, Type: "NodePort", Transport: "TCP", ExternalTrafficPolicy: "Cluster"},
		}
		// With this policy, the test can restart the container without replacing the pod.
		spec.PodTemplate = &felixv1.PodTemplate{Spec: &runtime.RawExtension{Raw: []byte(
			`{"containers":[{"name":"felix","resizePolicy":[{"resourceName":"cpu","restartPolicy":"RestartContainer"}]}]}`)}}
	})
	before, pod := b.podIDs(t), b.name+"-0"
	resize := func(resources string) {
		_, err := kube.kube.CoreV1().Pods(b.namespace).Patch(suiteCtx, pod, types.StrategicMergePatchType,
			[]byte(`{"spec":{"containers":[{"name":"felix","resources":`+resources+`}]}}`), metav1.PatchOptions{}, "resize")
		testkit.Must(t, err)
	}
	b.awaitMemoryLimit(t, 1<<30)
	resize(`{"limits":{"memory":"256Mi"}}`)
	b.awaitMemoryLimit(t, 256<<20)
	b.publishKeyed(t, 15_000, 65_000)
	resize(`{"limits":{"memory":"2Gi"}}`)
	b.awaitMemoryLimit(t, 2<<30)
	b.requireNoRestarts(t, before)

	resize(`{"requests":{"cpu":"60m"}}`)
	eventually(t, 2*time.Minute, "the container has restarted", func(context.Context) error {
		if p := b.pods(t)[pod]; !podReady(p) || p.Status.ContainerStatuses[0].RestartCount == 0 {
			return fmt.Errorf("status: %+v", p.Status.ContainerStatuses)
		}
		return nil
	})
	b.awaitMemoryLimit(t, 2<<30)
}

// awaitMemoryLimit waits until the memory budget and Go's limit match a container's limit.
func (b *broker) awaitMemoryLimit(t *testing.T, limit float64) {
	t.Helper()
	for metric, want := range map[string]float64{"felix_memory_budget_bytes": 0.6 * limit, "go_gc_gomemlimit_bytes": 0.85 * limit} {
		eventually(t, 2*time.Minute, metric+" follows the limit", func(ctx context.Context) error {
			got, err := b.metricByPod(ctx, metric)
			if err == nil && math.Abs(total(got)-want) > want/100 {
				return fmt.Errorf("got %.0f, want %.0f", total(got), want)
			}
			return err
		})
	}
}

// publishKeyed publishes records with distinct keys through the second listener.
func (b *broker) publishKeyed(t *testing.T, records, size int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(suiteCtx, 5*time.Minute)
	defer cancel()
	fb, err := b.get(ctx)
	testkit.Must(t, err)
	listeners := fb.Status.Listeners
	if len(listeners) < 2 || len(listeners[1].Addresses) == 0 {
		t.Fatalf("got the listeners %+v, want an address for the second", listeners)
	}
	p, err := b.dial(t, listeners[1].Addresses[0]).NewPublisher(felix.Stream{Namespace: "default", Name: b.stream}, felix.PublisherConfig{})
	testkit.Must(t, err)
	payload := make([]byte, size)
	for i := range records {
		_, err := p.Publish(ctx, felix.Message{Payload: payload, Key: fmt.Append(nil, i), Keyed: true})
		testkit.Must(t, err)
	}
	testkit.Must(t, p.Flush(ctx))
	if got, err := b.metricByPod(ctx, "felix_publish_records_total"); err != nil || int(total(got)) != records {
		t.Fatalf("published records: got %v, %v; want %d", got, err, records)
	}
}
