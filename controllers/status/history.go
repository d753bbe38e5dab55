package status

import (
	"fmt"

	"felix.dev/felix/api/v1alpha1"
)

// historyCondition returns the HistoryConsistent state. It stays False after a diverged replica is rebuilt, until a
// user deletes the quarantined data, which may contain acknowledged records that the cluster has lost.
func historyCondition(b *v1alpha1.FelixBroker, o *Observation) conditionState {
	switch {
	case b.IsRelay():
		return asExpected("relays have no replicas")
	case o.Cluster == nil:
		return stateUnknown("no broker is reachable")
	}
	var pending, quarantined []string
	for _, d := range o.Cluster.Diverged {
		if name := fmt.Sprintf("group %d on %s", d.Group, d.Node); d.Directory == "" {
			pending = append(pending, name)
		} else {
			quarantined = append(quarantined, name)
		}
	}
	switch {
	case len(pending) > 0:
		return stateFalse(v1alpha1.ReasonDiverged, abridgeNames(pending)+": diverged from the majority and not quarantined yet; check the broker's log")
	case len(quarantined) > 0:
		return stateFalse(v1alpha1.ReasonQuarantined, abridgeNames(quarantined)+": diverged from the majority and was quarantined; "+
			"export any records that you need, then run `felix cluster delete-quarantine`")
	}
	return asExpected("no diverged replica has been detected")
}
