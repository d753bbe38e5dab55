package felixstream

import (
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"felix.dev/felix/api/v1alpha1"
)

func namesOf(requests []reconcile.Request) []string {
	var names []string
	for _, r := range requests {
		names = append(names, r.Name)
	}
	slices.Sort(names)
	return names
}

func TestWatchesEnqueueStreams(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(), newStream(withObjectName("rival", time.Hour)),
		newStream(func(s *v1alpha1.FelixStream) { s.Name, s.UID = "logs", "logs" }),
		newStream(func(s *v1alpha1.FelixStream) { s.Name, s.UID, s.Spec.BrokerRef.Name = "else", "else", "another" }),
	)
	if got := namesOf(w.r.streamsOf(t.Context(), newBroker())); !slices.Equal(got, []string{"logs", "orders", "rival"}) {
		t.Errorf("for the broker: %v", got)
	}
	if got := namesOf(w.r.contendersOf(t.Context(), newStream())); !slices.Equal(got, []string{"rival"}) {
		t.Errorf("for a stream: %v", got)
	}
	if got := w.r.contendersOf(t.Context(), newBroker()); got != nil {
		t.Errorf("for what is no stream: %v", got)
	}
}

// A status update must not enqueue every stream of a FelixBroker.
func TestStatusUpdatesDoNotEnqueue(t *testing.T) {
	spec := predicate.GenerationChangedPredicate{}
	before, after := newBroker(), newBroker()
	after.Status.ReadyReplicas, after.ResourceVersion = 3, "2"
	if spec.Update(event.UpdateEvent{ObjectOld: before, ObjectNew: after}) {
		t.Error("the status of a FelixBroker queues its streams")
	}
	after.Generation++
	if !spec.Update(event.UpdateEvent{ObjectOld: before, ObjectNew: after}) {
		t.Error("its spec does not")
	}
	a, b := newStream(), newStream()
	b.Generation++
	if createdOrDeleted().Update(event.UpdateEvent{ObjectOld: a, ObjectNew: b}) {
		t.Error("a change of a FelixStream queues its rivals")
	}
	b.DeletionTimestamp = new(metav1.NewTime(noon))
	if !createdOrDeleted().Update(event.UpdateEvent{ObjectOld: a, ObjectNew: b}) || !createdOrDeleted().Delete(event.DeleteEvent{Object: a}) {
		t.Error("its end does not")
	}
}

func TestIndexesCoverOnlyStreams(t *testing.T) {
	for field, of := range fieldIndexers() {
		if got := of(newBroker()); got != nil {
			t.Errorf("%s: got %v", field, got)
		}
		if got := of(newStream(inPostgres)); len(got) != 1 {
			t.Errorf("%s: got %v", field, got)
		}
	}
	if got := fieldIndexers()[indexSecret](newStream()); got != nil {
		t.Errorf("of a stream in no database: %v", got)
	}
}

func TestConfigValidation(t *testing.T) {
	if _, err := New(Config{PollInterval: -1, RetryInterval: -1, NumbersInterval: -1, Workers: -1}); err == nil {
		t.Error("a config without anything was taken")
	}
}
