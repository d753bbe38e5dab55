package desired

import (
	"slices"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/labels"

	"felix.dev/felix/api/v1alpha1"
)

func TestMirrorPod(t *testing.T) {
	b := broker()
	b.Spec.Mirror = &v1alpha1.Mirror{SourceSecret: "east", Streams: []string{"-a/b/$(X)"}, PodTemplate: &v1alpha1.JobPodTemplate{
		Labels: map[string]string{LabelComponent: "broker", "team": "a"},
	}}
	pod := MirrorDeployment(b).Spec.Template
	if got, want := pod.Spec.Containers[0].Args[3:], []string{"--listen=:8080", "--", "-a/b/$$(X)"}; !slices.Equal(got, want) {
		t.Errorf("arguments = %q, want %q", got, want)
	}
	if want := labels.Merge(MirrorSelector(b), labels.Set{"team": "a"}); !labels.Equals(pod.Labels, want) || len(jobProblems(b)) != 1 {
		t.Errorf("labels = %v with problems %v, want %v with one problem", pod.Labels, jobProblems(b), want)
	}
	if got := len(mirrorObjects(b, Facts{PodMonitorKind: true})); got != 2 {
		t.Errorf("mirrorObjects returned %d objects, want a NetworkPolicy and a PodMonitor", got)
	}
}

func TestInvalidMirrorRangesExposeNothing(t *testing.T) {
	b := broker()
	b.Spec.MirrorAccess = &v1alpha1.MirrorAccess{SourceRanges: []string{"10.0.0/8", "10.0.0.0/33", "10.0.0.1/8"}}
	if objects, peers, problems := mirrorObjects(b, Facts{}), mirrorPeers(b), unsupportedSettings(b); len(objects)+len(peers) > 0 || len(problems) != 1 {
		t.Errorf("invalid ranges yield objects %v, peers %v and problems %v, want only one problem", objects, peers, problems)
	}
}

func TestMirrorAccessOpensOnlyTheAdminPort(t *testing.T) {
	b, ranges := broker(), []string{"192.0.2.0/24"}
	b.Spec.MirrorAccess = &v1alpha1.MirrorAccess{SourceRanges: ranges, Namespaces: []string{"west"}}
	if s := mirrorAccessService(b).Spec; len(s.Ports) != 1 || s.Ports[0].Port != PortAdmin || !slices.Equal(s.LoadBalancerSourceRanges, ranges) {
		t.Errorf("Service = %+v, want a load balancer for the admin port and %v", s, ranges)
	}
	for _, rule := range NetworkPolicy(b, Facts{OperatorNamespace: "felix-system"}).Spec.Ingress {
		external := slices.ContainsFunc(rule.From, func(p networkingv1.NetworkPolicyPeer) bool { return p.IPBlock != nil })
		internal := slices.ContainsFunc(rule.From, func(p networkingv1.NetworkPolicyPeer) bool { return p.NamespaceSelector != nil && p.PodSelector != nil })
		if want := rule.Ports[0].Port.IntVal == PortAdmin; external != want || internal != want {
			t.Errorf("port %v admits the range: %t, the namespace: %t, want %t", rule.Ports[0].Port, external, internal, want)
		}
	}
}
