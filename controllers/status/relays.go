package status

import (
	"strings"

	"felix.dev/felix/api/v1alpha1"
)

// overrideForRelays replaces the condition states that differ for relays, which are stateless and independent.
func ofRelays(verdicts map[string]verdict, b *v1alpha1.FelixBroker, o *Observation, peers []peer) {
	verdicts[v1alpha1.ConditionReady] = relaysReady(b, o)
	verdicts[v1alpha1.ConditionHealthy] = relaysHealthy(b, o, peers)
	verdicts[v1alpha1.ConditionQuorumHealthy] = fine("relays run independently and need no quorum")
	verdicts[v1alpha1.ConditionScaleSafe] = fine("relays are stateless, so scaling cannot lose data")
	verdicts[v1alpha1.ConditionStorageReady] = yes(v1alpha1.ReasonMemoryOnly, "relays have no volumes")
}

// relaysReady reports whether any relay serves clients. A relay that cannot reach its upstream counts, because its clients
// stay connected and wait.
func relaysReady(b *v1alpha1.FelixBroker, o *Observation) verdict {
	if o.Conflict != "" {
		return no(v1alpha1.ReasonNameConflict, o.Conflict)
	}
	if w, ok := waitOf(o.Waits, v1alpha1.ConditionReady); ok {
		return waiting(w)
	}
	switch {
	case b.Spec.State == v1alpha1.StateHibernated:
		return no(v1alpha1.ReasonHibernated, "the relays are stopped or stopping for hibernation")
	case readyPods(o.Pods) == 0:
		return no(v1alpha1.ReasonNoBroker, "no relay is ready")
	}
	return yes(v1alpha1.ReasonServing, "at least one relay is ready")
}

// relaysHealthy reports whether every relay is ready and reports no upstream problem.
func relaysHealthy(b *v1alpha1.FelixBroker, o *Observation, peers []peer) verdict {
	if w, ok := waitOf(o.Waits, v1alpha1.ConditionHealthy); ok {
		return waiting(w)
	}
	if b.Spec.State == v1alpha1.StateHibernated && readyPods(o.Pods) == 0 {
		return no(v1alpha1.ReasonHibernated, "the relays are stopped for hibernation")
	}
	if down := named(peers, v1alpha1.PhaseDown); len(down) > 0 {
		return no(v1alpha1.ReasonBrokerDown, few(down)+": pod cannot run")
	}
	if leaving := named(peers, v1alpha1.PhaseDraining); len(leaving) > 0 {
		return no(v1alpha1.ReasonDraining, few(leaving)+": draining client connections")
	}
	if joining := named(peers, v1alpha1.PhaseJoining); len(joining) > 0 {
		return no(v1alpha1.ReasonBrokerJoining, few(joining)+": not ready")
	}
	for _, p := range peers {
		if p.broker != nil && len(p.broker.Because) > 0 {
			return no(v1alpha1.ReasonUpstreamTrouble, p.name+" reports: "+strings.Join(p.broker.Because, "; "))
		}
	}
	return fine("all relays are ready")
}

// relayPhase derives a relay's phase from its pod alone.
func (p *peer) phaseOfRelay() v1alpha1.BrokerPhase {
	switch {
	case p.pod == nil:
		return v1alpha1.PhaseJoining
	case !p.pod.Terminating.IsZero():
		return v1alpha1.PhaseDraining
	case p.pod.Ready:
		return v1alpha1.PhaseActive
	case p.pod.Stuck != "":
		return v1alpha1.PhaseDown
	}
	return v1alpha1.PhaseJoining
}
