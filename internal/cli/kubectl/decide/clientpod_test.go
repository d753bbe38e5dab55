package decide

import (
	"slices"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

func TestNetworkPolicyAdmitsClientPod(t *testing.T) {
	b := &v1alpha1.FelixBroker{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "felix"}}
	b.Spec.NetworkPolicy.From.Client = []v1alpha1.NetworkPeer{}
	pod := ClientPod(b, Client{})
	rule := desired.NetworkPolicy(b, desired.Facts{}).Spec.Ingress[0]
	admitted := slices.ContainsFunc(rule.From, func(p networkingv1.NetworkPolicyPeer) bool {
		return labels.SelectorFromSet(p.PodSelector.MatchLabels).Matches(labels.Set(pod.Labels))
	})
	if !admitted || rule.Ports[0].Port.IntVal != desired.QUICPort(b) {
		t.Errorf("the client port's rule: got %v, want it to admit the labels %v", &rule, pod.Labels)
	}
}
