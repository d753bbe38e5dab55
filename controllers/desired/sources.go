package desired

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

// sourceRules returns the rule, if any, that admits the listed and the required sources to a port. If the list is unset,
// the rule admits all sources. An invalid source is omitted, because the API server would reject the whole policy.
func sourceRules(protocol corev1.Protocol, port int32, listed []v1alpha1.NetworkPeer, required ...networkingv1.NetworkPolicyPeer) []networkingv1.NetworkPolicyIngressRule {
	from := slices.Concat(required, validPeers(listed))
	switch {
	case listed == nil:
		from = nil
	case len(from) == 0: // a rule without sources would admit all
		return nil
	}
	return []networkingv1.NetworkPolicyIngressRule{ingressRule(protocol, port, from...)}
}

func validPeers(listed []v1alpha1.NetworkPeer) (peers []networkingv1.NetworkPolicyPeer) {
	for _, source := range listed {
		if validateSource(source) != nil {
			continue
		}
		peer := networkingv1.NetworkPolicyPeer{PodSelector: source.PodSelector, NamespaceSelector: source.NamespaceSelector}
		if block := source.IPBlock; block != nil {
			peer.IPBlock = &networkingv1.IPBlock{CIDR: block.CIDR, Except: block.Except}
		}
		peers = append(peers, *peer.DeepCopy())
	}
	return peers
}

func validateSource(source v1alpha1.NetworkPeer) error {
	block := source.IPBlock
	if (block != nil) == (source.PodSelector != nil || source.NamespaceSelector != nil) {
		return errors.New("a source must set either ipBlock or selectors, but not both")
	}
	if block == nil {
		_, podErr := metav1.LabelSelectorAsSelector(source.PodSelector)
		_, namespaceErr := metav1.LabelSelectorAsSelector(source.NamespaceSelector)
		return cmp.Or(podErr, namespaceErr)
	}
	whole, ok := parseRange(block.CIDR)
	if !ok {
		return fmt.Errorf("%q is not a network address and prefix length, such as 192.0.2.0/24", block.CIDR)
	}
	for _, text := range block.Except {
		if part, ok := parseRange(text); !ok || !whole.Contains(part.Addr()) || part.Bits() <= whole.Bits() {
			return fmt.Errorf("%q is not a smaller range within %s", text, whole)
		}
	}
	return nil
}

// parseRange parses an address range, and reports whether every supported API server accepts it.
func parseRange(text string) (netip.Prefix, bool) {
	p, err := netip.ParsePrefix(text)
	return p, err == nil && p == p.Masked() && !p.Addr().Is4In6()
}

// sourceProblems returns a problem for each list in spec.networkPolicy.from that is not fully applied.
func sourceProblems(b *v1alpha1.FelixBroker, f Facts) (problems []Problem) {
	from := &b.Spec.NetworkPolicy.From
	for _, list := range []struct {
		name           string
		sources        []v1alpha1.NetworkPeer
		usedByOperator bool
	}{
		{"client", from.Client, false},
		{"admin", from.Admin, true},
		{"http", from.HTTP, false},
		{"kafka", from.Kafka, false},
		{"metrics", from.Metrics, true},
	} {
		report := func(reason, field, message string) {
			problems = append(problems, Problem{
				Condition: v1alpha1.ConditionSupported, Field: "spec.networkPolicy.from." + field, Reason: reason, Message: fmt.Sprintf("%.400s", message),
			})
		}
		switch {
		case list.sources == nil:
		case b.Spec.NetworkPolicy.Disabled:
			report(v1alpha1.ReasonNotSupported, list.name, "ignored, because networkPolicy.disabled is set")
		case list.usedByOperator && f.OperatorNamespace == "":
			report(v1alpha1.ReasonNotSupported, list.name, "ignored: the port admits all sources, because the operator runs outside the cluster")
		default:
			if i := slices.IndexFunc(list.sources, func(s v1alpha1.NetworkPeer) bool { return validateSource(s) != nil }); i >= 0 {
				report(v1alpha1.ReasonInvalid, fmt.Sprintf("%s[%d]", list.name, i), "not admitted: "+validateSource(list.sources[i]).Error())
			}
		}
	}
	return problems
}
