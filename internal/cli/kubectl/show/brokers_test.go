package show

import (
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
