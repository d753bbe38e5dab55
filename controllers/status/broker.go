package status

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/internal/clusterid"
)

// Broker computes the status of a FelixBroker without modifying b.Status. Fields that cannot be observed now, such as the
// cluster ID and the brokers' replica counts, keep their previous values.
func Broker(b *v1alpha1.FelixBroker, o Observation) v1alpha1.FelixBrokerStatus {
	members := membersOf(b, &o)
	s := v1alpha1.FelixBrokerStatus{
		ObservedGeneration:  b.Generation,
		Replicas:            int32(len(o.Pods)),
		ReadyReplicas:       readyPods(o.Pods),
		UpdatedReplicas:     updatedPods(&o),
		TargetReplicas:      targetReplicas(b, &o),
		RecommendedReplicas: recommendedReplicas(b, &o),
		Selector:            labels.Set(desired.Selector(b)).String(),
		ClusterID:           clusterID(b, &o),
		Listeners:           listenerStatuses(b, &o),
		Certificates:        certificateStatuses(b, &o),
		Brokers:             brokerStatuses(b, &o, members),
		Volumes:             volumeStatuses(b, &o),
		Backup:              backupStatus(b, &o),
		Restore:             restoreStatus(b, &o),
		Recovery:            recoveryStatus(b, &o),
		Conditions:          conditions(b, &o, members),
	}
	s.Format, _ = Finalization(b, &o, s.Conditions)
	if o.Cluster != nil {
		s.MetadataLeader = o.Cluster.Leader
		s.UnderReplicated = int32(len(replicationOf(o.Cluster).underReplicated))
		s.Version = clipTo(strings.Join(distinct(members, func(m *admin.ClusterBroker) string { return m.Version }), ", "), 256)
		s.Zones = int32(len(distinct(members, func(m *admin.ClusterBroker) string { return m.Zone })))
	} else {
		s.UnderReplicated, s.Version, s.Zones = b.Status.UnderReplicated, b.Status.Version, b.Status.Zones
	}
	return s
}

// Conditions returns only the conditions of a FelixBroker's status, as Broker computes them.
func Conditions(b *v1alpha1.FelixBroker, o Observation) []metav1.Condition {
	return conditions(b, &o, membersOf(b, &o))
}

func conditions(b *v1alpha1.FelixBroker, o *Observation, members []member) []metav1.Condition {
	states := map[string]conditionState{
		v1alpha1.ConditionReady:                ready(b, o),
		v1alpha1.ConditionHealthy:              healthy(b, o, members),
		v1alpha1.ConditionQuorumHealthy:        quorumHealthy(b, o),
		v1alpha1.ConditionProgressing:          whileRestoring(progressing(b, o), b, o),
		v1alpha1.ConditionScaleSafe:            scaleSafe(b, o),
		v1alpha1.ConditionStorageReady:         storageReady(b, o),
		v1alpha1.ConditionCertificatesValid:    certificatesValid(b, o, members),
		v1alpha1.ConditionAutoscalingActive:    autoscaling(b, o),
		v1alpha1.ConditionUDPBuffersSufficient: udpBuffers(b, o, members),
		v1alpha1.ConditionHistoryConsistent:    historyConsistent(b, o),
		v1alpha1.ConditionPaused:               paused(b),
		v1alpha1.ConditionPodTemplateAccepted:  fromProblems(o, v1alpha1.ConditionPodTemplateAccepted, "all spec.podTemplate overrides are accepted"),
		v1alpha1.ConditionSupported:            fromProblems(o, v1alpha1.ConditionSupported, "all settings in the spec are supported"),
	}
	if b.IsRelay() {
		overrideForRelays(states, b, o, members)
	}
	explainRefusedPods(states, o)
	return merge(b.Status.Conditions, v1alpha1.BrokerConditions(), states, b.Generation, o.Now)
}

// clusterID returns status.clusterID. It changes only after a forced recovery or a full stop of brokers without
// storage.
func clusterID(b *v1alpha1.FelixBroker, o *Observation) string {
	if o.Cluster == nil || o.Cluster.Cluster == "" || b.Status.ClusterID != "" && b.HasStorage() && !clusterid.Supersedes(o.Cluster.Cluster, b.Status.ClusterID) {
		return b.Status.ClusterID
	}
	return o.Cluster.Cluster
}

func updatedPods(o *Observation) (updated int32) {
	if o.StatefulSet == nil {
		return 0
	}
	for i := range o.Pods {
		if o.Pods[i].Revision == o.StatefulSet.UpdateRevision {
			updated++
		}
	}
	return updated
}
