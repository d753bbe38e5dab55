package plan

import (
	"slices"

	"felix.dev/felix/api/v1alpha1"
)

// RecoveryRejection returns why a forced recovery must not start, or "".
func RecoveryRejection(o Observed, d Desired, request v1alpha1.Recovery) string {
	v := newView(o, d)
	_, ordinal, ok := splitPodName(request.Survivor)
	claim := v.claim(ordinal)
	wait, hasQuorum := v.checkMetadataGroup()
	switch {
	case request.ClusterID != o.ClusterID:
		return "clusterID does not match status.clusterID"
	case d.State == v1alpha1.StatePaused || d.State == v1alpha1.StateHibernated:
		return "spec.state is " + string(d.State)
	case !ok || request.Survivor != v.podName(ordinal) || o.StatefulSet == nil || ordinal >= v.replicas():
		return request.Survivor + " is not a pod of this FelixBroker"
	case claim == nil || claim.Lost != "" || claim.Terminating || claim.Drained:
		return "the volume of " + request.Survivor + " is lost, drained or being deleted"
	case hasQuorum || o.Cluster != nil && wait.Reason != v1alpha1.ReasonQuorumLost:
		return "the cluster has not lost quorum"
	case o.Cluster == nil && slices.ContainsFunc(o.Pods, func(p Pod) bool { return p.Ready }):
		return "the ready brokers could not be queried, so the cluster may have quorum"
	}
	if w, ok := v.checkRecovery(); !ok {
		return w.Message
	}
	return ""
}

// checkRecovery reports whether all pods may be replaced for a forced recovery.
func (v *view) checkRecovery() (Wait, bool) {
	for i := range v.Pods {
		if w, ok := v.checkStop(stopReplace, v.Pods[i].Ordinal); !ok {
			return w, false
		}
	}
	return Wait{}, true
}

// forceRecovery restarts all brokers at once, so that they load the recovery setting. That setting changes the pod
// template, so the pods to restart are the outdated ones. A rolling restart would not work, because the surviving
// broker refuses to recover while another member runs without the setting.
func (v *view) forceRecovery() decision {
	if w, ok := v.checkRecovery(); !ok {
		return blockedOn(w)
	}
	r := blockedOn(waitFor(v1alpha1.ReasonRestoring, "forced recovery from %s is in progress; if it does not finish, check that pod's log", v.want.Survivor))
	for i := range v.Pods {
		if p := &v.Pods[i]; v.StatefulSet.Synced && p.Revision != v.StatefulSet.UpdateRevision && p.Terminating.IsZero() {
			r.addActions(DeletePod{Pod: p.Name, UID: p.UID, Why: "forced recovery from " + v.want.Survivor})
		}
	}
	return r
}
