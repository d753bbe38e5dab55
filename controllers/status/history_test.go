package status

import (
	"strings"
	"testing"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

func TestDivergedReplicaSetsCondition(t *testing.T) {
	for directory, reason := range map[string]string{"": v1alpha1.ReasonDiverged, "diverged/g3": v1alpha1.ReasonQuarantined} {
		cluster := &admin.ClusterStatus{Diverged: []admin.DivergedReplica{{Node: "fx-2", Group: 3, Directory: directory}}}
		got := historyCondition(&v1alpha1.FelixBroker{}, &Observation{Cluster: cluster})
		if got != stateFalse(reason, got.message) || !strings.Contains(got.message, "group 3 on fx-2") {
			t.Errorf("got %+v, want False with reason %s", got, reason)
		}
	}
}
