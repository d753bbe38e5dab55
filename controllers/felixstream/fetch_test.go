package felixstream

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/controllers/fleet/fleettest"
)

const manyStreams = 10

// newBulkEnv returns brokers and FelixStreams that have not been reconciled yet.
func newBulkEnv(t *testing.T) (*testEnv, *fleettest.Sim, []string) {
	t.Helper()
	w := newTestEnv(t, newBroker())
	var names []string
	for i := range manyStreams {
		name := fmt.Sprint("s", i)
		names = append(names, name)
		s := newStream(withObjectName(name, 0))
		s.Spec.StreamName, s.Spec.DeletionPolicy = name, v1alpha1.StreamDelete
		w.create(s)
	}
	return w, w.brokers(3), names
}

// reconcileAtOnce is like reconcile for several FelixStreams, and advances the clock only before the first.
func (w *testEnv) reconcileAtOnce(names []string) {
	w.t.Helper()
	w.clock.Step(10 * time.Second)
	for _, name := range names {
		if _, err := w.r.Reconcile(w.t.Context(), ctrl.Request{NamespacedName: types.NamespacedName{Namespace: "team", Name: name}}); err != nil {
			w.t.Fatalf("reconcile %s: %v", name, err)
		}
	}
}

func wantCalls(t *testing.T, sim *fleettest.Sim, operation string, want map[string]int) {
	t.Helper()
	if got := sim.Counts().Calls; !maps.Equal(got, want) {
		t.Errorf("%s: got the requests %v, want %v", operation, got, want)
	}
	sim.ResetCounts()
}

func TestBulkChangesNeedNoList(t *testing.T) {
	w, sim, names := newBulkEnv(t)
	w.reconcileAtOnce(names)
	wantCalls(t, sim, "create", map[string]int{"Stream": manyStreams, "CreateStream": manyStreams})

	w.reconcileAtOnce(names)
	wantCalls(t, sim, "poll", map[string]int{"Streams": 1})

	for _, name := range names {
		w.edit(name, func(s *v1alpha1.FelixStream) { s.Spec.Retention.MaxAge = &metav1.Duration{Duration: time.Hour} })
	}
	w.reconcileAtOnce(names)
	wantCalls(t, sim, "change", map[string]int{"Stream": manyStreams, "UpdateStream": manyStreams})

	for _, name := range names {
		w.remove(w.stream(name))
	}
	w.reconcileAtOnce(names)
	wantCalls(t, sim, "delete", map[string]int{"Stream": manyStreams, "DeleteStreamIf": manyStreams})
}

func TestRejectedChangesDoNotRepeatTheList(t *testing.T) {
	w, sim, names := newBulkEnv(t)
	w.reconcileAtOnce(names)
	sim.Refuse("UpdateStream", &admin.Error{Code: admin.CodeRefused})
	for _, name := range names {
		w.edit(name, func(s *v1alpha1.FelixStream) { s.Spec.Retention.MaxAge = &metav1.Duration{Duration: time.Hour} })
	}
	w.reconcileAtOnce(names)
	sim.ResetCounts()
	w.reconcileAtOnce(names)
	wantCalls(t, sim, "retry", map[string]int{"Streams": 1, "Stream": manyStreams, "UpdateStream": manyStreams})
}

func TestFailedListLeavesStreamsReadyButAnOutageDoesNot(t *testing.T) {
	w, sim, names := newBulkEnv(t)
	reconcileTo := func(reason string) {
		t.Helper()
		sim.ResetCounts()
		w.reconcileAtOnce(names)
		for _, name := range names {
			w.wantReason(name, v1alpha1.ConditionReady, reason)
		}
	}
	reconcileTo(v1alpha1.ReasonServing)

	timeout := &fleet.UnreachableError{Broker: metrics}
	sim.Refuse("Streams", timeout)
	reconcileTo(v1alpha1.ReasonServing)
	wantCalls(t, sim, "poll without a list", map[string]int{"Streams": 1, "Stream": manyStreams})

	sim.Refuse("Stream", timeout)
	reconcileTo(v1alpha1.ReasonBrokerNotReady)
	wantCalls(t, sim, "poll during an outage", map[string]int{"Stream": 1})

	sim.Refuse("Stream", nil)
	reconcileTo(v1alpha1.ReasonServing)
}

// oneRejected is a cluster that rejects reads of the stream s0.
type oneRejected struct {
	fleet.Cluster

	code admin.Code
}

func (c oneRejected) Dial(context.Context, fleet.Target) (fleet.Cluster, error) { return c, nil }

func (c oneRejected) Stream(ctx context.Context, name admin.Name) (admin.Stream, error) {
	if name.Stream == "s0" {
		return admin.Stream{}, &admin.Error{Code: c.code}
	}
	return c.Cluster.Stream(ctx, name)
}

func TestRejectedReadAffectsOnlyItsStream(t *testing.T) {
	for _, code := range []admin.Code{admin.CodeForbidden, admin.CodeInvalidRequest} {
		w, sim, names := newBulkEnv(t)
		w.r.cfg.Dialer = oneRejected{sim, code}
		w.reconcileAtOnce(names[:2])
		w.wantReason(names[1], v1alpha1.ConditionReady, v1alpha1.ReasonServing)
	}
}

func TestNewStreamIsCheckedSoon(t *testing.T) {
	w := newTestEnv(t)
	for age, want := range map[time.Duration]time.Duration{
		0: minRetryDelay, 2 * time.Second: 2 * time.Second, time.Hour: 5 * time.Second, -time.Hour: 5 * time.Second,
	} {
		s := &snapshot{now: noon, stream: newStream(), actual: &admin.Stream{CreatedAt: noon.Add(-age)}}
		if got := w.r.requeueDelay(s, decision{retry: true}); got != want {
			t.Errorf("retry delay at the age %s: got %s, want %s", age, got, want)
		}
	}
}
