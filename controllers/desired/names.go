package desired

import (
	"strconv"

	"felix.dev/felix/api/v1alpha1"
)

// FieldManager is who the operator says it is in server-side apply.
const FieldManager = "felix-operator"

// What every object of a broker is labelled with. Selectors use name, instance and component: none of them ever
// changes for a broker.
const (
	LabelName      = "app.kubernetes.io/name"
	LabelInstance  = "app.kubernetes.io/instance"
	LabelComponent = "app.kubernetes.io/component"
	LabelManagedBy = "app.kubernetes.io/managed-by"

	// LabelPodName is what the StatefulSet controller labels each pod with: its own name.
	LabelPodName = "statefulset.kubernetes.io/pod-name"
	// LabelListener names the listener that a Service is for.
	LabelListener = "felix.dev/listener"
	// LabelPod names the pod that a Service is for; it is absent from those that are for all pods.
	LabelPod = "felix.dev/pod"

	// AnnotationConfigHash, on the pods, is the hash of the configuration that needs a restart to be taken over.
	AnnotationConfigHash = "felix.dev/config-hash"
)

const (
	appName   = "felix"
	component = "broker"
)

// Container is the name of the broker's container in its pods.
const Container = "felix"

// Ports, and what they are called in pods and Services. The QUIC port is the first listener's: QUICPort.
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

// DataClaim is the name of the claim template and of the volume that holds a broker's data.
const DataClaim = "data"

// Where pods find things.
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

// Labels are the labels of every object of the broker.
func Labels(b *v1alpha1.FelixBroker) map[string]string {
	l := Selector(b)
	l[LabelManagedBy] = FieldManager
	return l
}

// Selector selects the broker's pods, and nothing else.
func Selector(b *v1alpha1.FelixBroker) map[string]string {
	return map[string]string{LabelName: appName, LabelInstance: b.Name, LabelComponent: component}
}

// StatefulSetName is also the name of the client Service, the disruption budget, the network policy and the service
// account.
func StatefulSetName(b *v1alpha1.FelixBroker) string { return b.Name }

// PodName is the name of the pod with an ordinal. It says nothing about which node of the cluster runs in it.
func PodName(b *v1alpha1.FelixBroker, ordinal int32) string {
	return b.Name + "-" + strconv.Itoa(int(ordinal))
}

// ClaimName is the name of the claim of the pod with an ordinal.
func ClaimName(b *v1alpha1.FelixBroker, ordinal int32) string {
	return DataClaim + "-" + PodName(b, ordinal)
}

// ClientServiceName names the Service by which clients inside the cluster find their first broker.
func ClientServiceName(b *v1alpha1.FelixBroker) string { return b.Name }

// HeadlessServiceName names the Service that gives each pod a name in DNS.
func HeadlessServiceName(b *v1alpha1.FelixBroker) string { return b.Name + "-brokers" }

// AdminServiceName names the Service of the admin and of the metrics.
func AdminServiceName(b *v1alpha1.FelixBroker) string { return b.Name + "-admin" }

// ListenerServiceName names the Service of a listener that is not served by the client Service.
func ListenerServiceName(b *v1alpha1.FelixBroker, listener string) string {
	return b.Name + "-" + listener
}

// PodServiceName names the Service of a listener for one pod.
func PodServiceName(b *v1alpha1.FelixBroker, listener string, ordinal int32) string {
	return ListenerServiceName(b, listener) + "-" + strconv.Itoa(int(ordinal))
}

// ConfigMapName names the ConfigMap with the broker's configuration.
func ConfigMapName(b *v1alpha1.FelixBroker) string { return b.Name + "-config" }

// CAName names the Secret with the keys of the certificate authority, and the ConfigMap with what clients trust.
func CAName(b *v1alpha1.FelixBroker) string { return b.Name + "-ca" }

// PeerSecretName names the Secret with the certificate by which brokers know each other.
func PeerSecretName(b *v1alpha1.FelixBroker) string { return b.Name + "-peer-tls" }

// OperatorSecretName names the Secret with the operator's own certificate for the brokers' admin.
func OperatorSecretName(b *v1alpha1.FelixBroker) string { return b.Name + "-operator-tls" }

// UpstreamName names the ConfigMap with what relays trust upstream, where the spec says so.
func UpstreamName(b *v1alpha1.FelixBroker) string { return b.Name + "-upstream" }

// ClusterRoleBindingName names the binding that lets the brokers ask who somebody is and what he may. It is an object of
// the cluster, so it is found by this name alone.
func ClusterRoleBindingName(b *v1alpha1.FelixBroker) string {
	return "felix-broker:" + b.Namespace + ":" + b.Name
}

// ClusterRole is the role of that binding. It is installed with the operator.
const ClusterRole = "felix-broker"

// Audience is what tokens for this broker are made for.
func Audience(b *v1alpha1.FelixBroker) string { return audience(b.Namespace, b.Name) }

func audience(namespace, broker string) string { return "felix.dev/" + namespace + "/" + broker }
