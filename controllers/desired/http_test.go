package desired

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	felix "felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit"
)

func TestHTTPListener(t *testing.T) {
	for _, b := range []*v1alpha1.FelixBroker{broker(), broker(externalUpstream)} {
		origins := []string{"https://app.example.com"}
		b.Spec.HTTP = &v1alpha1.HTTPListener{Port: 6000, Plaintext: b.IsRelay(), AllowedOrigins: origins}
		cfg := loadConfig(t, b, facts())
		testkit.Must(t, cfg.Validate())
		if diff := cmp.Diff(&felix.HTTP{Listen: ":6000", Plaintext: b.IsRelay(), AllowedOrigins: origins}, cfg.HTTP); diff != "" {
			t.Error(diff)
		}
		all, _ := objects(t, b, facts())
		names, _ := ServerNames(b)
		for what, ok := range map[string]bool{
			"Service": slices.ContainsFunc(all, func(o client.Object) bool {
				s, ok := o.(*corev1.Service)
				return ok && s.Name == b.Name+"-http" && s.Spec.Ports[0].Port == 6000 && s.Spec.Ports[0].TargetPort.StrVal == "http"
			}),
			"container port":   slices.Contains(containerPorts(b), corev1.ContainerPort{Name: "http", ContainerPort: 6000, Protocol: corev1.ProtocolTCP}),
			"certificate name": slices.Contains(names, b.Name+"-http."+b.Namespace+".svc"),
			"ingress rule": slices.ContainsFunc(NetworkPolicy(b, facts()).Spec.Ingress, func(r networkingv1.NetworkPolicyIngressRule) bool {
				return len(r.From) == 0 && r.Ports[0].Port.IntVal == 6000
			}),
		} {
			if !ok {
				t.Errorf("relay=%v: the %s is missing", b.IsRelay(), what)
			}
		}
	}
}
