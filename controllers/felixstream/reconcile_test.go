package felixstream

import (
	"errors"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

var orders = admin.Name{Tenant: "team", Namespace: "default", Stream: "orders"}

func withDeletePolicy(s *v1alpha1.FelixStream) { s.Spec.DeletionPolicy = v1alpha1.StreamDelete }

func TestStreamLifecycle(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(withDeletePolicy, func(s *v1alpha1.FelixStream) { s.Spec.Shards = 3 }))
	sim := w.brokers(3)
	w.reconcile("orders")
	made, ok := sim.Made(orders)
	if !ok || made.Spec.Owner != ownerOf(w.stream("orders")) || len(made.Shards) != 3 {
		t.Fatalf("got %+v", made)
	}
	s := w.stream("orders")
	for _, kind := range v1alpha1.StreamConditions() {
		if kind == v1alpha1.ConditionDatabaseReachable || kind == v1alpha1.ConditionGroupsApplied {
			continue // the stream is not in a database and has no groups
		}
		w.wantReason("orders", kind, map[string]string{
			v1alpha1.ConditionMatchesSpec: v1alpha1.ReasonAsExpected,
			v1alpha1.ConditionReady:       v1alpha1.ReasonServing, v1alpha1.ConditionInSync: v1alpha1.ReasonAsExpected,
			v1alpha1.ConditionConfigApplied: v1alpha1.ReasonApplied, v1alpha1.ConditionPlaced: v1alpha1.ReasonPlaced,
			v1alpha1.ConditionSupported: v1alpha1.ReasonAsExpected, v1alpha1.ConditionReconciling: v1alpha1.ReasonComplete,
			v1alpha1.ConditionStalled: v1alpha1.ReasonAsExpected,
		}[kind])
	}
	if s.Status.StreamID != made.Incarnation || s.Status.WireName != "team/default/orders" || len(s.Status.Shards) != 3 || s.Status.ReplicationFactor != 3 {
		t.Errorf("got status %+v", s.Status)
	}
	// A spec change must be applied or reported, never ignored.
	w.edit("orders", full)
	w.reconcile("orders")
	if made, _ = sim.Made(orders); made.Spec.Shards != 4 || made.Spec.Retention.MaxBytes != 1<<30 {
		t.Errorf("got %+v", made.Spec)
	}
	if s = w.stream("orders"); s.Status.ObservedGeneration != s.Generation || s.Status.Applied != specHash(desiredSpec(s)) {
		t.Errorf("got status %+v", s.Status)
	}
	w.remove(s)
	w.reconcile("orders")
	if _, ok := sim.Made(orders); ok || !w.isDeleted("orders") {
		t.Error("it is still there")
	}
	if got, want := w.heard.all(), "StreamCreated StreamChanged StreamDeleted"; got != want {
		t.Errorf("got events %q, want %q", got, want)
	}
}

// Needless writes would trigger further reconciles and load the API server.
func TestConvergedStreamCausesNoWrites(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(full, withDeletePolicy))
	sim := w.brokers(3)
	w.reconcile("orders")
	w.count()
	sim.ResetCounts()
	for i := range 10 {
		if i == 5 {
			w.restart()
		}
		if after := w.reconcile("orders"); after < 25*time.Second || after > 30*time.Second {
			t.Errorf("looks again after %s", after)
		}
	}
	if got := sim.Counts(); w.count() != 0 || got.Writes != 0 || got.Reads > 10 {
		t.Errorf("got %+v", got)
	}
}

func TestCounterUpdatesAreThrottled(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream())
	sim := w.brokers(3)
	w.reconcile("orders")
	w.count()
	for range 40 { // 400 s
		sim.Publish(orders, 0, 10, 1000)
		w.reconcile("orders")
	}
	if n := w.count(); n != 1 {
		t.Errorf("wrote %d times", n)
	}
	if k := w.stream("orders").Status.Shards[0]; k.LastSeq == 0 || k.Bytes == 0 {
		t.Errorf("got %+v", k)
	}
	// Any change other than a counter is written immediately, together with the counters.
	sim.Stop(w.stream("orders").Status.Shards[0].Leader)
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionInSync, v1alpha1.ReasonUnderReplicated)
	if n := w.count(); n != 1 {
		t.Errorf("wrote %d times", n)
	}
}

func TestDrift(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(full))
	sim := w.brokers(3)
	w.reconcile("orders")
	other := admin.StreamChange{Retention: &admin.Retention{MaxBytes: 1}}
	if err := sim.Change(orders, other); err != nil {
		t.Fatal(err)
	}
	w.reconcile("orders")
	if made, _ := sim.Made(orders); made.Spec.Retention.MaxBytes != 1<<30 {
		t.Errorf("it was not corrected: %+v", made.Spec)
	}
	w.edit("orders", func(s *v1alpha1.FelixStream) { s.Spec.DriftPolicy = v1alpha1.DriftReport })
	w.reconcile("orders")
	if err := sim.Change(orders, other); err != nil {
		t.Fatal(err)
	}
	sim.ResetCounts()
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionConfigApplied, v1alpha1.ReasonDrifted)
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonServing)
	if sim.Counts().Writes != 0 {
		t.Error("it was corrected")
	}
	sim.Drop(orders)
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonDrifted)
	w.edit("orders", func(s *v1alpha1.FelixStream) { s.Spec.DriftPolicy = v1alpha1.DriftCorrect })
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonServing)
	if got, want := w.heard.all(), "StreamCreated DriftCorrected StreamRecreated"; got != want {
		t.Errorf("got events %q, want %q", got, want)
	}
}

func TestAdoption(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(full))
	sim := w.brokers(3)
	made, err := sim.Make(admin.StreamSpec{Name: orders, Durability: "Quorum", Shards: 2})
	if err != nil {
		t.Fatal(err)
	}
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonAlreadyExists)
	if sim.Counts().Writes != 0 {
		t.Error("it was changed")
	}
	w.edit("orders", func(s *v1alpha1.FelixStream) { s.Spec.AdoptionPolicy = v1alpha1.AdoptionAdopt })
	w.reconcile("orders")
	got, _ := sim.Made(orders)
	if got.Incarnation != made.Incarnation || got.Spec.Owner != ownerOf(w.stream("orders")) || got.Spec.Shards != 4 {
		t.Errorf("got %+v", got)
	}
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonServing)
}

// A retained stream outlives its FelixStream, and a recreated FelixStream regains it with its records.
func TestRetainedStreamIsReadopted(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream())
	sim := w.brokers(3)
	w.reconcile("orders")
	sim.Publish(orders, 0, 10, 1000)
	made, _ := sim.Made(orders)
	if len(w.stream("orders").Finalizers) != 0 {
		t.Error("it has a finalizer, and nothing to do at its end")
	}
	w.remove(w.stream("orders"))
	w.reconcile("orders")
	w.create(newStream(func(s *v1alpha1.FelixStream) { s.UID = "again" }))
	w.reconcile("orders")
	got, _ := sim.Made(orders)
	if got.Incarnation != made.Incarnation || got.Spec.Owner.UID != "again" || w.stream("orders").Status.Shards[0].LastSeq != 9 {
		t.Errorf("got %+v", got)
	}
}

// Only the oldest FelixStream with a given stream name may manage the stream.
func TestNameConflict(t *testing.T) {
	for _, order := range [][]string{{"orders", "older"}, {"older", "orders"}} {
		w := newTestEnv(t, newBroker(), newStream(withDeletePolicy), newStream(withObjectName("older", time.Hour)))
		sim := w.brokers(3)
		for range 2 {
			for _, name := range order {
				w.reconcile(name)
			}
		}
		w.wantReason("older", v1alpha1.ConditionReady, v1alpha1.ReasonServing)
		w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonNameConflict)
		if made, _ := sim.Made(orders); made.Spec.Owner.Name != "older" {
			t.Errorf("got %+v", made.Spec.Owner)
		}
		// Deleting the FelixStream that does not own the stream leaves the stream intact.
		w.remove(w.stream("orders"))
		w.reconcile("orders")
		if _, ok := sim.Made(orders); !ok || !w.isDeleted("orders") {
			t.Error("it took the other's stream with it")
		}
	}
}

// Missing or unreachable brokers must not block the deletion of a FelixStream or its namespace.
func TestFinalizerDoesNotBlockWithoutCluster(t *testing.T) {
	for name, happens := range map[string]func(*testEnv){
		"no broker": func(w *testEnv) { w.remove(newBroker()) },
		"the broker sleeps": func(w *testEnv) {
			w.editBroker(func(b *v1alpha1.FelixBroker) { b.Spec.State = v1alpha1.StateHibernated })
		},
		"the broker goes, mute": func(w *testEnv) { w.world.Sim(metrics).SetUnreachable(true); w.remove(newBroker()) },
		"retained": func(w *testEnv) {
			w.edit("orders", func(s *v1alpha1.FelixStream) { s.Spec.DeletionPolicy = v1alpha1.StreamRetain })
			w.world.Sim(metrics).SetUnreachable(true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestEnv(t, newBroker(func(b *v1alpha1.FelixBroker) {
				if name == "the broker goes, mute" {
					b.Finalizers = []string{"felix.dev/broker"}
				}
			}), newStream(withDeletePolicy))
			w.brokers(3)
			w.reconcile("orders")
			if !controllerutil.ContainsFinalizer(w.stream("orders"), Finalizer) {
				t.Fatal("it has no finalizer")
			}
			happens(w)
			w.remove(w.stream("orders"))
			w.reconcile("orders")
			if !w.isDeleted("orders") {
				t.Error("it is still there")
			}
		})
	}
}

// Deletion retries are limited, so that unreachable brokers cannot block it permanently.
func TestDeletionRetriesAreLimited(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(withDeletePolicy))
	sim := w.brokers(3)
	w.reconcile("orders")
	sim.SetUnreachable(true)
	w.remove(w.stream("orders"))
	// The API server does not use the test's clock.
	w.clock.SetTime(w.stream("orders").DeletionTimestamp.Time)
	if after := w.reconcile("orders"); after > 10*time.Second {
		t.Errorf("a namespace that goes waits %s", after)
	}
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonDeleting)
	w.clock.Step(2 * time.Minute)
	if after := w.reconcile("orders"); after < time.Minute {
		t.Errorf("looks again after %s", after)
	}
	w.clock.Step(deletionTimeout)
	w.reconcile("orders")
	if !w.isDeleted("orders") {
		t.Error("it is still there")
	}
}

// A FelixStream may be created before its FelixBroker.
func TestStreamWaitsForItsBroker(t *testing.T) {
	w := newTestEnv(t, newStream())
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonBrokerNotFound)
	w.clock.Step(10 * time.Minute)
	w.create(newBroker()) // this enqueues the FelixStream
	after := w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonBrokerNotReady)
	if after > 15*time.Second {
		t.Errorf("looks again after %s", after)
	}
	w.count()
	for range 5 {
		w.reconcile("orders")
	}
	if w.count() != 0 {
		t.Error("it says again and again that it waits")
	}
	w.brokers(3)
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonServing)
}

func TestBrokerRejectionsAreReported(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream())
	sim := w.brokers(3)
	sim.Refuse("CreateStream", &admin.Error{Code: admin.CodeLimitExceeded, Message: "there are 1000 streams", Retry: admin.RetryFatal})
	if after := w.reconcile("orders"); after < 25*time.Second {
		t.Errorf("tries again after %s", after)
	}
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonFailed)
	sim.Refuse("CreateStream", nil)
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonServing)
	sim.Refuse("UpdateStream", &admin.Error{Code: admin.CodeInvalidRequest, Message: "retention", Retry: admin.RetryFatal})
	w.edit("orders", full)
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionConfigApplied, v1alpha1.ReasonInvalid)
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonServing)
	if s := w.stream("orders"); s.Status.Applied == specHash(desiredSpec(s)) {
		t.Error("what was refused counts as applied")
	}
	w.reconcile("orders")
	if got := w.heard.all(); strings.Count(got, v1alpha1.ReasonInvalid) != 1 {
		t.Errorf("reconcile a rejected change twice: got events %q, want one Invalid", got)
	}
}

// If the operator crashes between two steps, it detects the completed step and does not repeat it.
func TestCrashBetweenCreateAndStatusUpdate(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream())
	sim := w.brokers(3)
	w.breakWrites(errors.New("the API server is away"))
	if _, err := w.tryReconcile("orders"); err == nil {
		t.Fatal("no error")
	}
	made, ok := sim.Made(orders)
	if !ok {
		t.Fatal("it was not made")
	}
	w.breakWrites(nil)
	w.restart()
	w.reconcile("orders")
	if again, _ := sim.Made(orders); again.Incarnation != made.Incarnation || sim.Counts().Writes != 1 {
		t.Errorf("made again: %+v", sim.Counts())
	}
	w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonServing)
}

// A stream that is deleted with its FelixStream is created only after the finalizer is added.
func TestFinalizerIsAddedBeforeCreation(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(withDeletePolicy))
	sim := w.brokers(3)
	w.breakWrites(errors.New("the API server is away"))
	if _, err := w.tryReconcile("orders"); err == nil {
		t.Fatal("no error")
	}
	if _, ok := sim.Made(orders); ok {
		t.Error("it was made")
	}
}
