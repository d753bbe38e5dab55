package desired

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

func TestListenerTransports(t *testing.T) {
	const udp, tcp = "UDP 30500 30500 quic;", "TCP 30500 30500 5000;"
	for _, c := range []struct {
		transport v1alpha1.ListenerTransport
		port      int32
		want      string
		problems  int
	}{
		{"", 5000, udp, 1},
		{v1alpha1.TransportQUIC, 5000, udp, 1},
		{v1alpha1.TransportTCP, 5000, tcp, 0},
		{v1alpha1.TransportBoth, 5000, udp + tcp, 1},
		{v1alpha1.TransportTCP, PortAdmin, udp, 1},
		{v1alpha1.TransportBoth, PortPeer, udp, 1},
	} {
		b := withListeners(
			v1alpha1.Listener{Name: "quic", Port: c.port, Type: v1alpha1.ListenerInternal},
			v1alpha1.Listener{Name: "x", Port: 30500, Type: v1alpha1.ListenerNodePort, Transport: c.transport})
		services, problems := ListenerServices(b, facts())
		var got strings.Builder
		for _, p := range services[0].Spec.Ports {
			fmt.Fprintf(&got, "%s %d %d %s;", p.Protocol, p.Port, p.NodePort, &p.TargetPort)
		}
		open := false
		for _, r := range NetworkPolicy(b, facts()).Spec.Ingress {
			open = open || len(r.From) == 0 && *r.Ports[0].Protocol == corev1.ProtocolTCP && r.Ports[0].Port.IntVal == c.port
		}
		if got.String() != c.want || open != strings.Contains(c.want, tcp) || len(problems) != c.problems {
			t.Errorf("%+v: ports %s, TCP allowed %v, problems %v", c, &got, open, problems)
		}
	}
}

// Without a listener for TCP, the client port admits TCP only from Felix pods in the same namespace, and a port number
// that is reserved for other traffic admits no additional pods.
func TestRelaysReachTheClientPortOverTCP(t *testing.T) {
	felixPods := []networkingv1.NetworkPolicyPeer{{
		PodSelector: &metav1.LabelSelector{MatchLabels: map[string]string{LabelName: "felix", LabelComponent: "broker"}},
	}}
	for port, want := range map[int32]bool{5000: true, PortAdmin: false, PortPeer: false} {
		b := withListeners(v1alpha1.Listener{Name: "quic", Port: port, Type: v1alpha1.ListenerInternal})
		got := slices.ContainsFunc(NetworkPolicy(b, facts()).Spec.Ingress, func(r networkingv1.NetworkPolicyIngressRule) bool {
			return *r.Ports[0].Protocol == corev1.ProtocolTCP && r.Ports[0].Port.IntVal == port && cmp.Equal(r.From, felixPods)
		})
		if ports := ClientService(b).Spec.Ports; got != want || len(ports) != 1 {
			t.Errorf("port %d: relays admitted: %t, want %t; the client Service has %v, want only UDP", port, got, want, ports)
		}
	}
}

func TestTransportKeepsThePodTemplate(t *testing.T) {
	b := externalBroker()
	var templates []corev1.PodTemplateSpec
	for _, transport := range []v1alpha1.ListenerTransport{"", v1alpha1.TransportTCP} {
		b.Spec.Listeners[0].Transport = transport
		out, _ := objects(t, b, facts())
		for _, o := range out {
			if s, ok := o.(*appsv1.StatefulSet); ok {
				templates = append(templates, s.Spec.Template)
			}
		}
	}
	if diff := cmp.Diff(templates[0], templates[1]); diff != "" {
		t.Error(diff)
	}
	if ports := ClientService(b).Spec.Ports; len(ports) != 2 {
		t.Errorf("the client Service has %v, want UDP and TCP", ports)
	}
}

func TestAlwaysProxy(t *testing.T) {
	b := withListeners(v1alpha1.Listener{Name: "x", Port: 5000, Type: v1alpha1.ListenerLoadBalancer})
	b.Spec.AlwaysProxy = true
	text, err := configOf(b, facts()).marshal()
	testkit.Must(t, err)
	if _, problems := ListenerServices(b, facts()); len(problems) > 0 || !strings.Contains(string(text), "cluster:\n  always_proxy: true\n") {
		t.Errorf("problems %v, configuration:\n%s", problems, text)
	}
}
