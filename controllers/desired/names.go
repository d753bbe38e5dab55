package desired

import (
	"strconv"

	"felix.dev/felix/api/v1alpha1"
)

// FieldManager is the operator's server-side apply field manager.
const FieldManager = "felix-operator"

// Labels and annotations of a FelixBroker's objects. Selectors use the name, instance and component labels, whose values
// never change.
const (
	LabelName      = "app.kubernetes.io/name"
	LabelInstance  = "app.kubernetes.io/instance"
	LabelComponent = "app.kubernetes.io/component"
	LabelManagedBy = "app.kubernetes.io/managed-by"

	// LabelPodName is set to the pod's name by the StatefulSet controller.
	LabelPodName = "statefulset.kubernetes.io/pod-name"
	// LabelListener names the listener that a Service exposes.
	LabelListener = "felix.dev/listener"
	// LabelPod names the pod of a per-pod Service. Services for all pods do not have it.
	LabelPod = "felix.dev/pod"

	// AnnotationConfigHash is, on a broker pod, the hash of the settings whose change requires a restart. On a backup
	// or restore Job, it is a hash that reveals whether the Job was built from an older spec.
	AnnotationConfigHash = "felix.dev/config-hash"
)

const (
	appName   = "felix"
	component = "broker"
)

// Container is the name of the broker's container in its pods.
const Container = "felix"

// Port numbers, and port names in pods and Services. The client port is configurable; see QUICPort.
const (
	PortAdmin  int32 = 5001
	PortPeer   int32 = 5002
	PortHealth int32 = 8080

	PortNameQUIC   = "quic"
	PortNameTCP    = "tcp"
	PortNameAdmin  = "admin"
	PortNamePeer   = "peer"
	PortNameHealth = "health"
)

// DataClaim is the name of the volume claim template and of the broker's data volume.
const DataClaim = "data"

const (
	dataDir      = "/var/lib/felix"
	configDir    = "/etc/felix/config"
	serverTLSDir = "/etc/felix/tls/server"
	publicTLSDir = "/etc/felix/tls/public"
	peerTLSDir   = "/etc/felix/tls/peer"
	configKey    = "felix.yaml"
	nodeZonesKey = "node-zones.json"
	upstreamDir  = "/etc/felix/upstream"
	caKey        = "ca.crt"
	tokenKey     = "token"
)

// Labels returns the labels of every object of a FelixBroker.
func Labels(b *v1alpha1.FelixBroker) map[string]string {
	l := Selector(b)
	l[LabelManagedBy] = FieldManager
	return l
}

// Selector returns the labels that select exactly the broker pods.
func Selector(b *v1alpha1.FelixBroker) map[string]string {
	return map[string]string{LabelName: appName, LabelInstance: b.Name, LabelComponent: component}
}

// StatefulSetName returns the name of the StatefulSet, which the client Service, PodDisruptionBudget, NetworkPolicy and
// ServiceAccount share.
func StatefulSetName(b *v1alpha1.FelixBroker) string { return b.Name }

// PodName returns the name of the pod with the given ordinal. It may differ from the node ID of the pod's broker.
func PodName(b *v1alpha1.FelixBroker, ordinal int32) string {
	return b.Name + "-" + strconv.Itoa(int(ordinal))
}

// ClaimName returns the name of the PVC of the pod with the given ordinal.
func ClaimName(b *v1alpha1.FelixBroker, ordinal int32) string {
	return DataClaim + "-" + PodName(b, ordinal)
}

// ClientServiceName returns the name of the bootstrap Service for in-cluster clients.
func ClientServiceName(b *v1alpha1.FelixBroker) string { return b.Name }

// HeadlessServiceName returns the name of the Service that gives each pod a DNS name.
func HeadlessServiceName(b *v1alpha1.FelixBroker) string { return b.Name + "-brokers" }

// AdminServiceName returns the name of the Service for the admin API and metrics.
func AdminServiceName(b *v1alpha1.FelixBroker) string { return b.Name + "-admin" }

// ListenerServiceName returns the Service name for a listener that does not use the client Service.
func ListenerServiceName(b *v1alpha1.FelixBroker, listener string) string {
	return b.Name + "-" + listener
}

// PodServiceName returns the name of a listener's Service for one pod.
func PodServiceName(b *v1alpha1.FelixBroker, listener string, ordinal int32) string {
	return ListenerServiceName(b, listener) + "-" + strconv.Itoa(int(ordinal))
}

// ConfigMapName returns the name of the ConfigMap with the brokers' configuration.
func ConfigMapName(b *v1alpha1.FelixBroker) string { return b.Name + "-config" }

// CAName returns the name shared by the CA's Secret and the ConfigMap with the clients' CA bundle.
func CAName(b *v1alpha1.FelixBroker) string { return b.Name + "-ca" }

// PeerSecretName returns the name of the Secret with the certificate that authenticates brokers to each other.
func PeerSecretName(b *v1alpha1.FelixBroker) string { return b.Name + "-peer-tls" }

// OperatorSecretName returns the name of the Secret with the operator's client certificate for the admin API.
func OperatorSecretName(b *v1alpha1.FelixBroker) string { return b.Name + "-operator-tls" }

// UpstreamName returns the name of the ConfigMap with a relay pool's spec.upstream.caBundle.
func UpstreamName(b *v1alpha1.FelixBroker) string { return b.Name + "-upstream" }

// ClusterRoleBindingName returns the name of the brokers' ClusterRoleBinding. It includes the namespace, because the
// binding is cluster-scoped and is identified only by name.
func ClusterRoleBindingName(b *v1alpha1.FelixBroker) string {
	return "felix-broker:" + b.Namespace + ":" + b.Name
}

// ClusterRole is the role that the brokers' ClusterRoleBinding grants. It is installed with the operator.
const ClusterRole = "felix-broker"

// Audience returns the audience that ServiceAccount tokens for this FelixBroker must have.
func Audience(b *v1alpha1.FelixBroker) string { return audience(b.Namespace, b.Name) }

func audience(namespace, broker string) string { return "felix.dev/" + namespace + "/" + broker }
