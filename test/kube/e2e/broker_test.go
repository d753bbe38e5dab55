//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	felixv1 "felix.dev/felix/api/v1alpha1"
)

// broker is a FelixBroker with one Quorum stream, in its own namespace.
type broker struct {
	namespace, name, stream string
	// applied is when the objects were applied.
	applied time.Time
}

const (
	streamName = "orders"
	shards     = 4
)

// object returns a minimal FelixBroker with small volumes and pods.
func (b *broker) object() *felixv1.FelixBroker {
	three := int32(3)
	return &felixv1.FelixBroker{
		ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: b.name},
		Spec: felixv1.FelixBrokerSpec{
			Image: env.image, Replicas: &three,
			Storage: &felixv1.Storage{Size: resource.MustParse("1Gi")},
			Kafka:   &felixv1.KafkaListener{},
			Resources: felixv1.Resources{
				Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("50m"), corev1.ResourceMemory: resource.MustParse("128Mi")},
				Limits:   corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("768Mi")},
			},
		},
	}
}

func (b *broker) streamObject(name string, durability felixv1.Durability) *felixv1.FelixStream {
	return &felixv1.FelixStream{
		ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: name},
		Spec: felixv1.FelixStreamSpec{
			BrokerRef: felixv1.BrokerReference{Name: b.name}, Durability: durability, Shards: 1,
		},
	}
}

// newBroker applies a FelixBroker and its stream together, as a user would.
func newBroker(ctx context.Context, namespace string) (*broker, error) {
	b := &broker{namespace: namespace, name: "main", stream: streamName}
	if err := kube.clearNamespace(ctx, namespace); err != nil {
		return nil, err
	}
	if err := kube.createNamespace(ctx, namespace); err != nil {
		return nil, err
	}
	if err := b.grant(ctx, "load", "publish", "subscribe"); err != nil {
		return nil, err
	}
	b.applied = time.Now()
	return b, b.apply(ctx)
}

func (b *broker) apply(ctx context.Context) error {
	if err := kube.Create(ctx, b.object(), owner); err != nil {
		return err
	}
	stream := b.streamObject(b.stream, felixv1.DurabilityQuorum)
	stream.Spec.Shards = shards
	return kube.Create(ctx, stream, owner)
}

var sharedBroker struct {
	once  sync.Once
	b     *broker
	ready time.Duration
	err   error
}

// shared returns the broker that most tests use, creating it on first use. It waits until the effects of earlier tests
// have settled.
func shared(t *testing.T) *broker {
	t.Helper()
	s := &sharedBroker
	s.once.Do(func() {
		if s.b, s.err = newBroker(suiteCtx, "felix-e2e"); s.err == nil {
			s.ready, s.err = until(3*time.Minute, s.b.ready)
		}
	})
	if s.err != nil {
		kube.saveDiagnostics(title(t))
		t.Fatalf("the brokers that tests share: %v", s.err)
	}
	s.b.settled(t, 3, 4*time.Minute)
	t.Cleanup(func() {
		if t.Failed() {
			kube.saveDiagnostics(title(t))
		}
	})
	return s.b
}

func (b *broker) get(ctx context.Context) (*felixv1.FelixBroker, error) {
	var fb felixv1.FelixBroker
	return &fb, kube.get(ctx, b.namespace, b.name, &fb)
}

// ready checks that the FelixBroker and FelixStream are Ready for their current generation.
func (b *broker) ready(ctx context.Context) error {
	fb, err := b.get(ctx)
	if err != nil {
		return err
	}
	if err := hasCondition(fb.Status.Conditions, fb.Generation, felixv1.ConditionReady, metav1.ConditionTrue); err != nil {
		return err
	}
	return b.streamReady(ctx, b.stream)
}

func (b *broker) streamReady(ctx context.Context, name string) error {
	var fs felixv1.FelixStream
	if err := kube.get(ctx, b.namespace, name, &fs); err != nil {
		return err
	}
	if err := hasCondition(fs.Status.Conditions, fs.Generation, felixv1.ConditionReady, metav1.ConditionTrue); err != nil {
		return fmt.Errorf("stream %s: %w", name, err)
	}
	return nil
}

// hasCondition returns an error unless a condition has the given status and generation.
func hasCondition(conditions []metav1.Condition, generation int64, kind string, status metav1.ConditionStatus) error {
	c := meta.FindStatusCondition(conditions, kind)
	if c == nil {
		return fmt.Errorf("no condition %s", kind)
	}
	if c.Status != status || c.ObservedGeneration != generation {
		return fmt.Errorf("%s=%s %s (%s), for generation %d of %d", kind, c.Status, c.Reason, c.Message, c.ObservedGeneration, generation)
	}
	return nil
}

// isSettled checks that the spec is fully applied and the brokers are in sync.
func (b *broker) isSettled(ctx context.Context, replicas int) error {
	fb, err := b.get(ctx)
	if err != nil {
		return err
	}
	s := fb.Status
	for kind, status := range map[string]metav1.ConditionStatus{
		felixv1.ConditionReady: metav1.ConditionTrue, felixv1.ConditionHealthy: metav1.ConditionTrue,
		felixv1.ConditionQuorumHealthy: metav1.ConditionTrue, felixv1.ConditionProgressing: metav1.ConditionFalse,
		felixv1.ConditionStorageReady: metav1.ConditionTrue, felixv1.ConditionCertificatesValid: metav1.ConditionTrue,
	} {
		if err := hasCondition(s.Conditions, fb.Generation, kind, status); err != nil {
			return err
		}
	}
	if c := meta.FindStatusCondition(s.Conditions, felixv1.ConditionProgressing); c.Reason != felixv1.ReasonComplete {
		return fmt.Errorf("Progressing: %s (%s)", c.Reason, c.Message)
	}
	if int(s.ReadyReplicas) != replicas || int(s.Replicas) != replicas || int(s.UpdatedReplicas) != replicas || len(s.Brokers) != replicas {
		return fmt.Errorf("%d replicas, %d ready, %d updated, %d brokers; %d wanted", s.Replicas, s.ReadyReplicas, s.UpdatedReplicas, len(s.Brokers), replicas)
	}
	for _, br := range s.Brokers {
		if br.Phase != felixv1.PhaseActive {
			return fmt.Errorf("broker %s is %s", br.Name, br.Phase)
		}
	}
	// Check the status against the actual pods.
	pods, err := kube.pods(ctx, b.namespace, b.name)
	if err != nil {
		return err
	}
	if len(pods) != replicas {
		return fmt.Errorf("%d pods", len(pods))
	}
	for name, p := range pods {
		if !podReady(p) {
			return fmt.Errorf("pod %s is not ready, and the status says that all is well", name)
		}
	}
	return b.streamReady(ctx, b.stream)
}

func (b *broker) settled(t *testing.T, replicas int, within time.Duration) time.Duration {
	t.Helper()
	return eventually(t, within, fmt.Sprintf("%d brokers, all in sync", replicas), func(ctx context.Context) error {
		return b.isSettled(ctx, replicas)
	})
}

func podReady(p corev1.Pod) bool {
	return p.DeletionTimestamp == nil && slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

func (b *broker) pods(t *testing.T) map[string]corev1.Pod {
	t.Helper()
	pods, err := kube.pods(suiteCtx, b.namespace, b.name)
	if err != nil {
		t.Fatal(err)
	}
	return pods
}

// podIDs returns the pods' UIDs by name.
func (b *broker) podIDs(t *testing.T) map[string]string {
	t.Helper()
	ids := map[string]string{}
	for name, p := range b.pods(t) {
		ids[name] = string(p.UID)
	}
	return ids
}

// replaced counts the pods whose UID has changed.
func (b *broker) replaced(t *testing.T, before map[string]string) (n int) {
	t.Helper()
	now := b.podIDs(t)
	for name, id := range before {
		if now[name] != id {
			n++
		}
	}
	return n
}

// requireNoRestarts verifies that no pod was replaced and no container restarted.
func (b *broker) requireNoRestarts(t *testing.T, before map[string]string) {
	t.Helper()
	pods := b.pods(t)
	for _, name := range slices.Sorted(maps.Keys(before)) {
		p, ok := pods[name]
		if !ok || string(p.UID) != before[name] {
			t.Errorf("pod %s was replaced", name)
			continue
		}
		for _, c := range p.Status.ContainerStatuses {
			if c.RestartCount > 0 {
				t.Errorf("pod %s: container %s was restarted %d times", name, c.Name, c.RestartCount)
			}
		}
	}
}

// leader returns the pod that leads the stream's first shard, according to the status.
func (b *broker) leader(t *testing.T) (name string) {
	t.Helper()
	eventually(t, 30*time.Second, "a leader in the stream's status", func(ctx context.Context) error {
		var fs felixv1.FelixStream
		if err := kube.get(ctx, b.namespace, b.stream, &fs); err != nil {
			return err
		}
		for _, s := range fs.Status.Shards {
			if s.Shard == 0 && s.Leader != "" {
				name = s.Leader
				return nil
			}
		}
		return fmt.Errorf("shards: %v", fs.Status.Shards)
	})
	return name
}

// touch makes a harmless change to the pod template.
func (b *broker) touch(t *testing.T) {
	t.Helper()
	b.patch(t, fmt.Sprintf(`{"spec":{"podTemplate":{"annotations":{"example.com/touched":"%d"}}}}`, time.Now().UnixNano()))
}

func (b *broker) patch(t *testing.T, change string) {
	t.Helper()
	kube.patch(t, &felixv1.FelixBroker{ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: b.name}}, change)
}

// kafkaAddress returns the bootstrap address for Kafka clients that the status reports.
func (b *broker) kafkaAddress(t *testing.T) string {
	t.Helper()
	fb, err := b.get(suiteCtx)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range fb.Status.Listeners {
		if l.Name == "kafka" && len(l.Addresses) > 0 {
			return l.Addresses[0]
		}
	}
	t.Fatalf("the status has no Kafka address: %+v", fb.Status.Listeners)
	return ""
}

func (b *broker) audience() string {
	return strings.Join([]string{"felix.dev", b.namespace, b.name}, "/")
}
