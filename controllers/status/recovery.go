package status

import (
	"slices"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/plan"
	"felix.dev/felix/internal/rules/clusterid"
)

// recoveryStatus returns status.recovery, accepting or rejecting each request exactly once. Brokers receive a request
// only after its acceptance is stored, so a rejected request cannot take effect during a later outage.
func recoveryStatus(b *v1alpha1.FelixBroker, o *Observation) *v1alpha1.RecoveryStatus {
	request := b.Spec.Recovery
	with := func(phase v1alpha1.OperationPhase, message string) *v1alpha1.RecoveryStatus {
		return &v1alpha1.RecoveryStatus{Request: *request, OperationStatus: *newOperationStatus(phase, message)}
	}
	serves := func(p plan.Pod) bool { return p.Name == request.Survivor && p.Ready }
	switch phase, id := b.RecoveryPhase(), clusterID(b, o); {
	case request == nil:
		return nil
	case phase == v1alpha1.OperationPending && o.StatefulSet != nil:
		observed := plan.Observed{Name: b.Name, StatefulSet: o.StatefulSet, Pods: o.Pods, Claims: o.Claims, Cluster: o.Cluster, ClusterID: id}
		if cause := plan.RecoveryRejection(observed, plan.DesiredOf(b), *request); cause != "" {
			return with(v1alpha1.OperationFailed, "the request was rejected and nothing was changed: "+cause)
		}
		return with(v1alpha1.OperationRunning, "restarting all brokers to recover from "+request.Survivor)
	case phase == v1alpha1.OperationRunning && clusterid.Supersedes(id, request.ClusterID) && slices.ContainsFunc(o.Pods, serves):
		return with(v1alpha1.OperationCompleted, "recovered from "+request.Survivor+" as cluster "+id)
	}
	return b.Status.Recovery.DeepCopy()
}
