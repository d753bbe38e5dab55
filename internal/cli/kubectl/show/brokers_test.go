package show

import (
	"strings"
	"testing"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

func TestCordonOverridesOutdatedPhase(t *testing.T) {
	got := brokerPhase(&v1alpha1.BrokerStatus{Phase: v1alpha1.PhaseActive}, &admin.ClusterBroker{Up: true, Cordoned: true})
	if want := string(v1alpha1.PhaseDraining); got != want {
		t.Errorf("phase of a cordoned broker: got %s, want %s", got, want)
	}
}

func TestBrokerWithUnprotectedSoleCopiesCannotStop(t *testing.T) {
	for state, want := range map[v1alpha1.SoleCopiesState]struct{ canStop, reason string }{
		"":                             {"yes", ""},
		v1alpha1.SoleCopiesProtected:   {"yes", "first moves"},
		v1alpha1.SoleCopiesKept:        {"yes", "lost if you remove its node"},
		v1alpha1.SoleCopiesUnprotected: {"no", "see DrainSafe"},
	} {
		b, m := &v1alpha1.BrokerStatus{SoleCopies: state}, &admin.ClusterBroker{Up: true, InSync: true, CanStop: true}
		got, reason := clusterCells(&Snapshot{}, b, m)[2], brokerProblem(b, m)
		if got != want.canStop || !strings.Contains(reason, want.reason) {
			t.Errorf("CAN-STOP with sole copies %q: got %v (%s), want %s (%s)", state, got, reason, want.canStop, want.reason)
		}
	}
}
