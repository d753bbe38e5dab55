package felixstream

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

var noon = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)

// newBroker returns a FelixBroker with storage.
func newBroker(edits ...func(*v1alpha1.FelixBroker)) *v1alpha1.FelixBroker {
	b := &v1alpha1.FelixBroker{ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: "metrics", UID: "b"}}
	b.Spec.Image, b.Spec.Storage = "felix", &v1alpha1.Storage{}
	b.Default()
	for _, edit := range edits {
		edit(b)
	}
	return b
}

// newStream returns the FelixStream "orders", whose UID equals its name.
func newStream(edits ...func(*v1alpha1.FelixStream)) *v1alpha1.FelixStream {
	s := &v1alpha1.FelixStream{ObjectMeta: metav1.ObjectMeta{
		Namespace: "team", Name: "orders", UID: "orders", Generation: 1, CreationTimestamp: metav1.NewTime(noon),
	}}
	s.Spec.BrokerRef.Name = "metrics"
	s.Spec.Durability = v1alpha1.DurabilityQuorum
	s.Default()
	for _, edit := range edits {
		edit(s)
	}
	return s
}

// withObjectName renames a FelixStream without changing its wire name.
func withObjectName(name string, age time.Duration) func(*v1alpha1.FelixStream) {
	return func(s *v1alpha1.FelixStream) {
		s.Spec.StreamName = s.WireName().Stream
		s.Name, s.UID = name, types.UID(name)
		s.CreationTimestamp = metav1.NewTime(noon.Add(-age))
	}
}

func deleted(policy v1alpha1.StreamDeletionPolicy, ago time.Duration) func(*v1alpha1.FelixStream) {
	return func(s *v1alpha1.FelixStream) {
		s.Spec.DeletionPolicy = policy
		s.Finalizers = []string{Finalizer}
		s.DeletionTimestamp = new(metav1.NewTime(noon.Add(-ago)))
	}
}

// clusterStream returns the stream that a cluster would report for a FelixStream.
func clusterStream(s *v1alpha1.FelixStream, edits ...func(*admin.Stream)) *admin.Stream {
	out := &admin.Stream{Spec: desiredSpec(s), Incarnation: "i"}
	for _, edit := range edits {
		edit(out)
	}
	for i := range out.Spec.Shards {
		nodes := []string{"metrics-0", "metrics-1", "metrics-2"}
		out.Shards = append(out.Shards, admin.Shard{Shard: i, Group: 1, Leader: "metrics-0", Replicas: nodes, InSync: nodes})
	}
	return out
}

func ownedBy(owner admin.Owner) func(*admin.Stream) {
	return func(s *admin.Stream) { s.Spec.Owner = owner }
}
