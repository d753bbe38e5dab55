package desired

import (
	"k8s.io/apimachinery/pkg/api/resource"
)

// Facts are the inputs, other than the spec, on which a FelixBroker's objects depend.
type Facts struct {
	// ClusterID identifies the bootstrapped cluster. With storage, a bootstrap broker is configured only while
	// ClusterID is empty, so a broker that loses its volume can never start a second cluster.
	ClusterID string
	// Replicas is the pod count that the planner chose. It exceeds the spec's count while brokers are being drained.
	Replicas int32
	// InSync reports that all groups are fully replicated and no pod is being disrupted. The disruption budget allows an
	// eviction only then.
	InSync bool
	// UnreadyEvictable lets unready pods be evicted. It is set if exactly one pod is unready and no quorum needs it.
	UnreadyEvictable bool

	// Pinned reports that an eviction could destroy data, because a PVC is terminating or a sole copy is bound to a
	// node. Even a single broker then needs a PodDisruptionBudget.
	Pinned bool

	// Drained lists the pods that the disruption budget does not cover, because their brokers store nothing.
	Drained []string

	// NodeZones maps Kubernetes nodes to their zones. If it is empty, each broker uses only the zone label of its own
	// pod.
	NodeZones map[string]string

	// ClusterDomain is the cluster's DNS domain. Certificates cover it in addition to cluster.local.
	ClusterDomain string

	// PodMonitorLabels are additional labels of the PodMonitor.
	PodMonitorLabels map[string]string

	// ClaimSize is the size in the existing StatefulSet's volume claim template, or nil if there is none. The template is
	// immutable, so it keeps this size until the planner recreates the StatefulSet.
	ClaimSize *resource.Quantity
	// ClaimClass is the StorageClass in that template, or nil for the default class. It is used if KeepClaimClass is set.
	ClaimClass     *string
	KeepClaimClass bool
	// CABundle contains the PEM certificates that clients must trust. If it is empty, no CA ConfigMap is built.
	CABundle []byte
	// OperatorNamespace is the namespace from which the NetworkPolicy admits admin API traffic. If it is empty, the
	// operator runs outside the Kubernetes cluster and any source is admitted. The admin API still requires a certificate
	// or token.
	OperatorNamespace string
	// UpstreamPort is the QUIC port of a relay pool's upstream FelixBroker. It is 0 if that FelixBroker does not exist, in
	// which case only the pool's CA ConfigMap can be built.
	UpstreamPort int32
	// PodMonitorKind and CertificateKind report whether the CRDs of the Prometheus operator and cert-manager are installed.
	PodMonitorKind, CertificateKind bool
}

// Problem describes a setting that is ignored or only partly applied. The rest of the spec still applies.
type Problem struct {
	// Condition is the condition that reports the problem: ConditionSupported or ConditionPodTemplateAccepted.
	Condition string
	// Field is the path of the setting, such as "spec.podTemplate.spec.containers[felix].ports".
	Field string
	// Reason is ReasonNotSupported for a feature that this version lacks, ReasonInvalid for an unusable value, or
	// ReasonRefused for an ignored pod template override.
	Reason string
	// Message explains the problem and the resulting behaviour to the user.
	Message string
}
