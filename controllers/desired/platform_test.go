package desired

import (
	"path/filepath"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"felix.dev/felix/api/v1alpha1"
)

func TestPodMonitorLabels(t *testing.T) {
	got := PodMonitor(broker(), Facts{PodMonitorKind: true, PodMonitorLabels: map[string]string{"release": "kps", LabelInstance: "other"}}).GetLabels()
	if got["release"] != "kps" || got[LabelInstance] != "events" {
		t.Errorf("labels %v, want the additional label and the operator's own", got)
	}
}

func TestAssignedUID(t *testing.T) {
	c := PodSpec(broker(func(b *v1alpha1.FelixBroker) { b.Spec.AssignedUID = true })).SecurityContext
	if c.RunAsUser != nil || c.RunAsGroup != nil || c.FSGroup != nil || !*c.RunAsNonRoot || c.SeccompProfile == nil {
		t.Errorf("security context %v", c)
	}
}

func TestNetworkPolicySettings(t *testing.T) {
	b := broker()
	b.Spec.NetworkPolicy.AdditionalPorts = []int32{15008}
	if !slices.ContainsFunc(NetworkPolicy(b, facts()).Spec.Ingress, func(r networkingv1.NetworkPolicyIngressRule) bool {
		return r.Ports[0].Port.IntVal == 15008 && *r.Ports[0].Protocol == corev1.ProtocolTCP && len(r.From) == 0
	}) {
		t.Error("port 15008 is blocked")
	}
	b.Spec.NetworkPolicy.Disabled = true
	if out, _ := objects(t, b, facts()); find[*networkingv1.NetworkPolicy](out, "events") != nil {
		t.Error("a disabled NetworkPolicy is rendered")
	}
}

func TestLoadBalancerClass(t *testing.T) {
	b := broker()
	b.Spec.Listeners = []v1alpha1.Listener{{
		Name: "public", Port: 5000, Type: v1alpha1.ListenerLoadBalancer, AdvertisedHostTemplate: "{pod}.example.com", LoadBalancerClass: "a.b/nlb",
	}}
	services, _ := ListenerServices(b, Facts{Replicas: 3})
	if len(services) != 4 {
		t.Fatalf("%d Services, want 4", len(services))
	}
	for _, s := range services {
		if c := s.Spec.LoadBalancerClass; c == nil || *c != "a.b/nlb" {
			t.Errorf("%s has class %v", s.Name, c)
		}
	}
}

func TestPublicIssuerReceivesOnlyPublicNames(t *testing.T) {
	b, names := broker(), []string{"*.felix.example.com"}
	b.Spec.TLS.Public = &v1alpha1.PublicCertificate{IssuerRef: &v1alpha1.IssuerReference{Name: "acme"}, DNSNames: names}
	out, _ := objects(t, b, facts(func(f *Facts) { f.CertificateKind = true }))
	got, _, err := unstructured.NestedStringSlice(find[*unstructured.Unstructured](out, "events-public-tls").Object, "spec", "dnsNames")
	if err != nil || !slices.Equal(got, names) {
		t.Errorf("requested %v, %v", got, err)
	}
	dir := filepath.Dir(loadConfig(t, b, facts()).TLS.PublicCertFile)
	if !slices.ContainsFunc(PodSpec(b).Containers[0].VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == dir }) {
		t.Errorf("%s is not mounted", dir)
	}
}
