//go:build controllers

package controllers

import (
	"errors"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestStreamIsCreatedAndDeletedWithItsObject(t *testing.T) {
	l := newTestEnv(t)
	l.create(l.newBroker())
	s := l.createStream(l.newStream("orders", withDeletePolicy))
	l.served(s)
	made, ok := l.storedStream(s)
	is := l.readStream(s)
	if !ok || made.Incarnation != is.Status.StreamID || made.Spec.Owner.UID != string(is.UID) || is.Status.ReplicationFactor != 3 {
		t.Errorf("made %+v, status %+v", made, is.Status)
	}
	l.deleteAndWait(s)
	if _, ok := l.storedStream(s); ok {
		t.Error("the stream is still there")
	}
}

// With Retain, the stream outlives its object, and a recreated object adopts it.
func TestRetainedStreamOutlivesItsObject(t *testing.T) {
	l := newTestEnv(t)
	l.create(l.newBroker())
	s := l.createStream(l.newStream("orders"))
	l.served(s)
	before, _ := l.storedStream(s)
	l.deleteAndWait(s)
	again := l.createStream(l.newStream("orders"))
	l.served(again)
	if after, _ := l.storedStream(again); after.Incarnation != before.Incarnation || after.Spec.Owner.UID != string(again.UID) {
		t.Errorf("before %+v, after %+v", before, after)
	}
}

func TestExistingStreamIsAdoptedOnRequest(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	s := l.newStream("orders")
	n := s.WireName()
	before, err := l.brokers(b).Make(admin.StreamSpec{
		Name: admin.Name{Tenant: n.Tenant, Namespace: n.Namespace, Stream: n.Stream}, Durability: "Quorum",
	})
	l.must(err)
	l.createStream(s)
	l.streamUntil(s, "Ready=False/AlreadyExists")
	l.editStream(s, func(s *v1alpha1.FelixStream) { s.Spec.AdoptionPolicy = v1alpha1.AdoptionAdopt })
	l.served(s)
	if after, _ := l.storedStream(s); after.Incarnation != before.Incarnation {
		t.Errorf("before %+v, after %+v", before, after)
	}
}

func TestStreamDriftIsCorrectedOrReported(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	s := l.createStream(l.newStream("orders", func(s *v1alpha1.FelixStream) {
		s.Spec.Retention.MaxBytes = new(resource.MustParse("1Gi"))
	}))
	l.served(s)
	made, _ := l.storedStream(s)
	drift := func() {
		l.must(l.brokers(b).Change(made.Spec.Name, admin.StreamChange{Retention: &admin.Retention{MaxBytes: 1}}))
	}
	drift()
	l.eventually("corrected", func() error {
		if is, _ := l.storedStream(s); is.Spec.Retention.MaxBytes != 1<<30 {
			return errors.New("it is as it was changed")
		}
		return nil
	})
	l.editStream(s, func(s *v1alpha1.FelixStream) { s.Spec.DriftPolicy = v1alpha1.DriftReport })
	l.served(s)
	drift()
	l.streamUntil(s, "ConfigApplied=False/Drifted", "Ready=True")
	if is, _ := l.storedStream(s); is.Spec.Retention.MaxBytes != 1 {
		t.Error("it was corrected")
	}
}

func TestConvergedStreamCausesNoWrites(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	for _, name := range []string{"a", "b", "c"} {
		l.served(l.createStream(l.newStream(name, withDeletePolicy)))
	}
	l.expectConverged(b)
}

func TestBrokerStatusUpdateEnqueuesNoStream(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	s := l.createStream(l.newStream("orders", func(s *v1alpha1.FelixStream) { s.Spec.Shards = 4 }))
	l.served(s)
	l.expectConverged(b)
	l.brokers(b).ResetCounts()
	// Each change triggers a reconcile of the FelixBroker, which must not update any stream.
	for i := range 20 {
		is := l.read(b)
		before := is.DeepCopy()
		is.Status.Version = time.Duration(i).String()
		l.must(l.client.Status().Patch(l.Context(), is, client.MergeFrom(before)))
	}
	l.settled(b)
	if n := l.brokers(b).Counts(); n.Writes != 0 {
		t.Errorf("sent %v", n.Calls)
	}
}

func TestStreamsDoNotBlockNamespaceDeletion(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	streams := []*v1alpha1.FelixStream{l.newStream("kept"), l.newStream("deleted", withDeletePolicy), l.newStream("waiting", withDeletePolicy, func(s *v1alpha1.FelixStream) {
		s.Spec.BrokerRef.Name = "nobody"
	})}
	for _, s := range streams {
		l.createStream(s)
	}
	l.served(streams[0])
	l.served(streams[1])
	// The brokers stop first, because namespace deletion has no defined order.
	l.brokers(b).SetUnreachable(true)
	begin := time.Now()
	l.must(l.client.Delete(l.Context(), b))
	for _, s := range streams {
		l.must(client.IgnoreNotFound(l.client.Delete(l.Context(), s)))
	}
	for _, s := range streams {
		l.gone(s)
	}
	l.gone(b)
	testkit.TimeLimit(t, "deletion", time.Since(begin), time.Minute)
}

func TestStreamIsDeletedWithoutItsBroker(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	s := l.createStream(l.newStream("orders", withDeletePolicy))
	l.served(s)
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.State = v1alpha1.StateHibernated })
	l.streamUntil(s, "Ready=False/Hibernated")
	l.deleteAndWait(s)
	// This FelixBroker has never existed.
	absent := l.createStream(l.newStream("absent", withDeletePolicy, func(s *v1alpha1.FelixStream) { s.Spec.BrokerRef.Name = "nobody" }))
	l.streamUntil(absent, "Ready=False/BrokerNotFound")
	l.deleteAndWait(absent)
}

func TestStreamCreatedBeforeBrokerBecomesReady(t *testing.T) {
	l := newTestEnv(t)
	s := l.createStream(l.newStream("orders"))
	l.streamUntil(s, "Ready=False/BrokerNotFound")
	b := l.create(l.newBroker())
	l.settled(b)
	begin := time.Now()
	l.served(s)
	testkit.TimeLimit(t, "serving the stream", time.Since(begin), 30*time.Second)
}

func TestOlderFelixStreamWinsNameConflict(t *testing.T) {
	l := newTestEnv(t)
	first := l.createStream(l.newStream("first", func(s *v1alpha1.FelixStream) { s.Spec.StreamName = "orders" }))
	// API server timestamps have a resolution of one second.
	l.eventually("a second is over", func() error {
		if time.Since(first.CreationTimestamp.Time) < 1100*time.Millisecond {
			return errors.New("not yet")
		}
		return nil
	})
	second := l.createStream(l.newStream("second", withDeletePolicy, func(s *v1alpha1.FelixStream) { s.Spec.StreamName = "orders" }))
	l.create(l.newBroker())
	l.served(first)
	l.streamUntil(second, "Ready=False/NameConflict")
	made, _ := l.storedStream(first)
	l.deleteAndWait(second)
	if after, ok := l.storedStream(first); !ok || after.Incarnation != made.Incarnation {
		t.Error("the second one took the first one's stream with it")
	}
	third := l.createStream(l.newStream("third", func(s *v1alpha1.FelixStream) {
		s.Spec.StreamName, s.Spec.AdoptionPolicy = "orders", v1alpha1.AdoptionAdopt
	}))
	l.streamUntil(third, "Ready=False/NameConflict")
	l.deleteAndWait(first)
	l.served(third)
	if after, _ := l.storedStream(third); after.Incarnation != made.Incarnation || after.Spec.Owner.Name != "third" {
		t.Errorf("got %+v", after)
	}
}

func TestUnsupportedStreamSettingIsReported(t *testing.T) {
	l := newTestEnv(t)
	rejects := func(s *v1alpha1.FelixStream) {
		s.Spec.Retention = v1alpha1.Retention{MaxBytes: new(resource.MustParse("1Gi")), OnFull: v1alpha1.RetentionRejectNew}
	}
	outside := l.createStream(l.newStream("outside", inDatabase))
	l.editStream(outside, rejects) // the CRD rejects this only at creation
	l.create(l.newBroker())
	l.streamUntil(outside, "Ready=False/NotSupported", "Supported=False/NotSupported")
	if _, ok := l.storedStream(outside); ok {
		t.Error("another stream was made than was asked for")
	}
	keeps := l.createStream(l.newStream("keeps", rejects))
	l.served(keeps)
	if made, _ := l.storedStream(keeps); made.Spec.Retention != (admin.Retention{MaxBytes: 1 << 30, OnFull: "RejectNew"}) {
		t.Errorf("got %+v", made.Spec.Retention)
	}
	l.editStream(keeps, func(s *v1alpha1.FelixStream) { s.Spec.Retention.OnFull = v1alpha1.RetentionDropOldest })
	l.served(keeps)
	if made, _ := l.storedStream(keeps); made.Spec.Retention != (admin.Retention{MaxBytes: 1 << 30}) {
		t.Errorf("got %+v", made.Spec.Retention)
	}
}

func TestStreamChangeIsAppliedOrRejected(t *testing.T) {
	l := newTestEnv(t)
	l.create(l.newBroker())
	s := l.createStream(l.newStream("orders", func(s *v1alpha1.FelixStream) { s.Spec.Shards = 4 }))
	l.served(s)
	for name, change := range map[string]func(*v1alpha1.FelixStream){
		"another durability": func(s *v1alpha1.FelixStream) { s.Spec.Durability = v1alpha1.DurabilityMemory },
	} {
		is := l.readStream(s)
		change(is)
		if err := l.client.Update(l.Context(), is); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
	l.editStream(s, func(s *v1alpha1.FelixStream) { s.Spec.Shards = 8 })
	l.served(s)
	if made, _ := l.storedStream(s); len(made.Shards) != 8 {
		t.Errorf("got %d shards", len(made.Shards))
	}
	if is := l.readStream(s); len(is.Status.Shards) != 8 || is.Status.ShardSummary.Total != 8 {
		t.Errorf("got %+v", is.Status)
	}
}

// Another replication factor shows its progress at the streams too, and is no change of any.
func TestReplicationFactorChangeReportsProgress(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker(func(b *v1alpha1.FelixBroker) {
		b.Spec.Replicas, b.Spec.Voters = new(int32(5)), new(int32(3))
	}))
	s := l.createStream(l.newStream("orders"))
	l.served(s)
	l.freeze(b, true)
	l.edit(b, func(b *v1alpha1.FelixBroker) {
		b.Spec.Quorum = &v1alpha1.Quorum{ReplicationFactor: new(int32(5))}
	})
	l.streamUntil(s, "Placed=False/Moving", "Ready=True")
	l.freeze(b, false)
	l.served(s)
	if is := l.readStream(s); is.Status.ReplicationFactor != 5 {
		t.Errorf("got %+v", is.Status)
	}
}

// The operator stops between creating a stream and writing the status, and the next one finds the stream.
func TestRestartedOperatorAdoptsCreatedStream(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	s := l.createStream(l.newStream("orders", withDeletePolicy))
	l.served(s)
	made, _ := l.storedStream(s)
	l.stopOperator()
	l.editStream(s, func(s *v1alpha1.FelixStream) { s.Spec.Shards = 3 })
	l.brokers(b).ResetCounts()
	l.startOperator()
	l.served(s)
	if after, _ := l.storedStream(s); after.Incarnation != made.Incarnation || len(after.Shards) != 3 {
		t.Errorf("got %+v", after)
	}
	if n := l.brokers(b).Counts(); n.Calls["CreateStream"] != 0 || n.Calls["UpdateStream"] != 1 {
		t.Errorf("got %v", n.Calls)
	}
	if _, ok := l.world.Dialed(types.NamespacedName{Namespace: l.namespace, Name: "fx"}); !ok {
		t.Error("nobody was dialed")
	}
}
