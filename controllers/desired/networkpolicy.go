package desired

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"felix.dev/felix/api/v1alpha1"
)

// NetworkPolicy returns the ingress policy of the broker pods. Client ports are open to all sources, because clients may be
// external. Without a TCP listener, the TCP client port admits only pods that may be relays.
// The peer port admits only this FelixBroker's pods. The admin port also admits backup Jobs, mirrors and the operator's
// namespace. The health port exposes no secrets and is open to all sources, because kubelets are not pods and Prometheus
// may run in any namespace.
func NetworkPolicy(b *v1alpha1.FelixBroker, f Facts) *networkingv1.NetworkPolicy {
	own := networkingv1.NetworkPolicyPeer{PodSelector: &metav1.LabelSelector{MatchLabels: Selector(b)}}
	admin := ingressRule(corev1.ProtocolTCP, PortAdmin)
	if f.OperatorNamespace != "" {
		admin = ingressRule(corev1.ProtocolTCP, PortAdmin, own, networkingv1.NetworkPolicyPeer{
			NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: f.OperatorNamespace}},
		})
		if b.Spec.Backup != nil || b.Spec.Restore != nil {
			admin.From = append(admin.From, networkingv1.NetworkPolicyPeer{PodSelector: &metav1.LabelSelector{MatchLabels: JobSelector(b)}})
		}
		admin.From = append(admin.From, mirrorPeers(b)...)
	}
	rules := []networkingv1.NetworkPolicyIngressRule{ingressRule(corev1.ProtocolUDP, QUICPort(b))}
	if slices.ContainsFunc(listeners(b), func(l v1alpha1.Listener) bool { return servesTCP(b, l) }) {
		rules = append(rules, ingressRule(corev1.ProtocolTCP, QUICPort(b)))
	} else if !clientPortReserved(b) {
		rules = append(rules, ingressRule(corev1.ProtocolTCP, QUICPort(b), possibleRelays(b)))
	}
	if h := b.Spec.HTTP; h != nil {
		rules = append(rules, ingressRule(corev1.ProtocolTCP, h.Port))
	}
	if k := b.Spec.Kafka; k != nil {
		rules = append(rules, ingressRule(corev1.ProtocolTCP, k.Port))
	}
	if !b.IsRelay() {
		rules = append(rules, ingressRule(corev1.ProtocolTCP, PortPeer, own))
	}
	rules = append(rules, additionalRules(b)...)
	return ingressPolicy(b, b.Name, Selector(b), append(rules, admin, ingressRule(corev1.ProtocolTCP, PortHealth)))
}

func additionalRules(b *v1alpha1.FelixBroker) (rules []networkingv1.NetworkPolicyIngressRule) {
	for _, port := range b.Spec.NetworkPolicy.AdditionalPorts {
		rules = append(rules, ingressRule(corev1.ProtocolTCP, port))
	}
	return rules
}

func ingressPolicy(b *v1alpha1.FelixBroker, name string, pods map[string]string, rules []networkingv1.NetworkPolicyIngressRule) *networkingv1.NetworkPolicy {
	return &networkingv1.NetworkPolicy{
		TypeMeta:   metav1.TypeMeta{APIVersion: "networking.k8s.io/v1", Kind: "NetworkPolicy"},
		ObjectMeta: ownedMeta(b, name),
		Spec: networkingv1.NetworkPolicySpec{
			PodSelector: metav1.LabelSelector{MatchLabels: pods},
			PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress},
			Ingress:     rules,
		},
	}
}

// possibleRelays selects the pods of all FelixBrokers in b's namespace, which may be relays that prefer TCP for their
// upstream. Relay pods have no label of their own, and adding one would restart them.
func possibleRelays(b *v1alpha1.FelixBroker) networkingv1.NetworkPolicyPeer {
	labels := Selector(b)
	delete(labels, LabelInstance)
	return networkingv1.NetworkPolicyPeer{PodSelector: &metav1.LabelSelector{MatchLabels: labels}}
}

// ingressRule returns a rule that admits the given peers, or all sources if there are none.
func ingressRule(protocol corev1.Protocol, port int32, from ...networkingv1.NetworkPolicyPeer) networkingv1.NetworkPolicyIngressRule {
	p := intstr.FromInt32(port)
	return networkingv1.NetworkPolicyIngressRule{
		From:  from,
		Ports: []networkingv1.NetworkPolicyPort{{Protocol: &protocol, Port: &p}},
	}
}
