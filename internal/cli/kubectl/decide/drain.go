package decide

import (
	"fmt"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// Drain returns a *Refusal if a broker must not be drained manually. Unless the FelixBroker is paused, the operator
// reverts the drain of any broker whose ordinal is below the desired replica count. Such a drain is allowed only if the
// pause parameter is true. Drain then returns pauseFirst, and the caller must pause the FelixBroker.
func Drain(b *v1alpha1.FelixBroker, m *admin.ClusterBroker, pause bool) (pauseFirst bool, err error) {
	pod := PodOf(b, m.Node)
	switch state := stateOf(b); {
	case b.IsRelay():
		return false, refuse("", "cannot drain %s/%s: it is a relay pool and stores no data", b.Namespace, b.Name)
	case state == v1alpha1.StatePaused, ordinal(b, pod) >= Replicas(b):
		return false, nil
	case pause:
		return true, nil
	}
	return false, refuse(
		fmt.Sprintf("use --pause to pause reconciliation, or lower spec.replicas (kubectl scale felixbroker %s) to remove the broker with the highest ordinal", b.Name),
		"the operator would revert the drain of %s, because %s is one of the %d desired brokers", m.Node, pod, Replicas(b))
}
