package desired

import (
	"net"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
)

// annotationSafeToEvict lets autoscalers of clusters empty nodes: it is only where it is true.
const annotationSafeToEvict = "cluster-autoscaler.kubernetes.io/safe-to-evict"

// tokenSeconds is how long a relay's token upstream is good for; the kubelet replaces it long before.
const tokenSeconds = 3600

type (
	configRelay struct {
		Upstream configUpstream `json:"upstream"`
		PoolSRV  string         `json:"pool_srv,omitempty"`
	}
	configUpstream struct {
		Addrs     []string `json:"addrs"`
		CAFile    string   `json:"ca_file"`
		TokenFile string   `json:"token_file"`
	}
)

// upstreamKnown says whether it is known where relays have to go.
func upstreamKnown(b *v1alpha1.FelixBroker, f Facts) bool {
	return b.Spec.Upstream.BrokerRef == nil || f.UpstreamPort > 0
}

// relayConfig is where relays get the records, and where they find each other. The address of the Service is only where
// they begin: from then on they go by the names of the brokers that it leads to.
func relayConfig(b *v1alpha1.FelixBroker, f Facts) *configRelay {
	u := b.Spec.Upstream
	c := &configRelay{Upstream: configUpstream{
		Addrs: []string{u.Address}, CAFile: upstreamDir + "/" + caKey, TokenFile: upstreamDir + "/" + tokenKey,
	}}
	if u.BrokerRef != nil {
		c.Upstream.Addrs = []string{net.JoinHostPort(u.BrokerRef.Name+"."+b.Namespace+".svc", strconv.Itoa(int(f.UpstreamPort)))}
	}
	// The names in it are those inside the cluster: of no use to clients that are told others.
	if !advertisesOutside(first(b)) {
		c.PoolSRV = "_" + PortNameQUIC + "._udp." + HeadlessServiceName(b) + "." + b.Namespace + ".svc"
	}
	return c
}

// relayOnFull returns a relay's default slow-subscriber policy. A relay rejects Block in its own configuration: only the
// upstream stream's policy decides whether subscribers apply backpressure to publishers.
func relayOnFull(b *v1alpha1.FelixBroker) string {
	if p := b.Spec.Delivery.SubscriberQueue.OnFull; p != v1alpha1.QueueBlock {
		return string(p)
	}
	return string(v1alpha1.QueueDropNew)
}

// upstreamVolume has the token that a relay comes upstream with, and what it trusts there. The token for a FelixBroker of
// the same namespace is the relays' own ServiceAccount's: what that may do upstream is up to whoever gives it roles.
func upstreamVolume(b *v1alpha1.FelixBroker) corev1.Volume {
	u := b.Spec.Upstream
	ca, token := UpstreamName(b), corev1.VolumeProjection{}
	switch {
	case u.BrokerRef != nil:
		ca = u.BrokerRef.Name + "-ca"
		token.ServiceAccountToken = &corev1.ServiceAccountTokenProjection{
			Audience: audience(b.Namespace, u.BrokerRef.Name), ExpirationSeconds: new(int64(tokenSeconds)), Path: tokenKey,
		}
	case u.TokenSecretRef != nil:
		token.Secret = &corev1.SecretProjection{
			LocalObjectReference: corev1.LocalObjectReference{Name: u.TokenSecretRef.Name},
			Items:                []corev1.KeyToPath{{Key: u.TokenSecretRef.KeyOr(tokenKey), Path: tokenKey}},
		}
	}
	trust := corev1.VolumeProjection{ConfigMap: &corev1.ConfigMapProjection{
		LocalObjectReference: corev1.LocalObjectReference{Name: ca},
		Items:                []corev1.KeyToPath{{Key: caKey, Path: caKey}},
	}}
	return corev1.Volume{Name: volumeUpstream, VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{
		DefaultMode: new(int32(0o440)), Sources: []corev1.VolumeProjection{token, trust},
	}}}
}

// UpstreamConfigMap holds what relays trust upstream; nil: it is what a FelixBroker's ConfigMap holds, or there is no
// upstream. It may change without a restart.
func UpstreamConfigMap(b *v1alpha1.FelixBroker) *corev1.ConfigMap {
	if !b.IsRelay() || b.Spec.Upstream.BrokerRef != nil {
		return nil
	}
	return configMap(b, UpstreamName(b), caKey, []byte(b.Spec.Upstream.CABundle))
}

// relayContainer takes away what a broker that keeps records has: its data, its peers, and its zone, over which nothing is
// spread. What its peers' certificate is
// checked with stays, as the operator comes with one of the same authority.
func relayContainer(c *corev1.Container) {
	c.Args = slices.DeleteFunc(c.Args, func(arg string) bool {
		return strings.HasPrefix(arg, "--peer-advertise=") || strings.HasPrefix(arg, "--zone=")
	})
	c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == DataClaim || m.Name == volumeDSN })
	c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: volumeUpstream, MountPath: upstreamDir, ReadOnly: true})
}
