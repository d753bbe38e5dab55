package desired

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
)

func withListeners(l ...v1alpha1.Listener) *v1alpha1.FelixBroker {
	return broker(func(b *v1alpha1.FelixBroker) { b.Spec.Listeners = l })
}

func TestServicesOfListeners(t *testing.T) {
	const (
		internal = v1alpha1.ListenerInternal
		node     = v1alpha1.ListenerNodePort
		lb       = v1alpha1.ListenerLoadBalancer
	)
	for name, c := range map[string]struct {
		listeners  []v1alpha1.Listener
		services   []string // NAME TYPE PORT[/NODEPORT][ POD]
		problems   []string
		advertised string
	}{
		"internal": {
			listeners:  []v1alpha1.Listener{{Name: "quic", Port: 5000, Type: internal}},
			advertised: "$(POD_NAME).events-brokers.shop.svc:5000",
		},
		"two inside": {
			listeners:  []v1alpha1.Listener{{Name: "quic", Port: 5000, Type: internal}, {Name: "b", Port: 6000, Type: internal}},
			services:   []string{"events-b ClusterIP 6000"},
			advertised: "$(POD_NAME).events-brokers.shop.svc:5000",
		},
		"load balancer with addresses": {
			listeners: []v1alpha1.Listener{{Name: "x", Port: 5000, Type: lb, AdvertisedHostTemplate: "b{ordinal}.example.com"}},
			services: []string{
				"events-x LoadBalancer 5000", "events-x-0 LoadBalancer 5000 events-0", "events-x-1 LoadBalancer 5000 events-1", "events-x-2 LoadBalancer 5000 events-2",
			},
			advertised: "b$(POD_INDEX).example.com:5000",
		},
		"load balancer without": {
			listeners:  []v1alpha1.Listener{{Name: "x", Port: 5000, Type: lb}},
			services:   []string{"events-x LoadBalancer 5000"},
			problems:   []string{"resolve only inside"},
			advertised: "$(POD_NAME).events-brokers.shop.svc:5000",
		},
		"nodes with addresses": {
			listeners:  []v1alpha1.Listener{{Name: "x", Port: 30000, Type: node, AdvertisedHostTemplate: "{pod}.nodes.example.com"}},
			services:   []string{"events-x NodePort 30000/30000"},
			advertised: "$(POD_NAME).nodes.example.com:30000",
		},
		"nodes, a port that they do not have": {
			listeners:  []v1alpha1.Listener{{Name: "x", Port: 5000, Type: node, AdvertisedHostTemplate: "{pod}.nodes.example.com"}},
			services:   []string{"events-x NodePort 5000"},
			problems:   []string{"port from 30000 to 32767"},
			advertised: "$(POD_NAME).nodes.example.com:5000",
		},
		"one address for all": {
			listeners:  []v1alpha1.Listener{{Name: "x", Port: 30000, Type: node, AdvertisedHostTemplate: "felix.example.com"}},
			services:   []string{"events-x NodePort 30000/30000"},
			problems:   []string{"all brokers advertise"},
			advertised: "felix.example.com:30000",
		},
		"a template inside": {
			listeners:  []v1alpha1.Listener{{Name: "x", Port: 5000, Type: internal, AdvertisedHostTemplate: "{pod}.example.com"}},
			problems:   []string{"only to NodePort and LoadBalancer"},
			advertised: "$(POD_NAME).events-brokers.shop.svc:5000",
		},
		"second one outside": {
			listeners:  []v1alpha1.Listener{{Name: "quic", Port: 5000, Type: internal}, {Name: "x", Port: 6000, Type: lb}},
			services:   []string{"events-x LoadBalancer 6000"},
			problems:   []string{"only the first listener (quic)"},
			advertised: "$(POD_NAME).events-brokers.shop.svc:5000",
		},
		"names that are taken": {
			listeners: []v1alpha1.Listener{
				{Name: "quic", Port: 5000, Type: internal}, {Name: "admin", Port: 6000, Type: internal}, {Name: "brokers", Port: 6001, Type: internal},
			},
			problems:   []string{"events-admin", "events-brokers"},
			advertised: "$(POD_NAME).events-brokers.shop.svc:5000",
		},
		"a name like that of a pod's Service": {
			listeners: []v1alpha1.Listener{
				{Name: "x", Port: 5000, Type: lb, AdvertisedHostTemplate: "{pod}.example.com"}, {Name: "x-1", Port: 6000, Type: internal},
			},
			services: []string{
				"events-x LoadBalancer 5000", "events-x-0 LoadBalancer 5000 events-0", "events-x-1 LoadBalancer 5000 events-1", "events-x-2 LoadBalancer 5000 events-2",
			},
			problems:   []string{"events-x-1"},
			advertised: "$(POD_NAME).example.com:5000",
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := withListeners(c.listeners...)
			services, problems := ListenerServices(b, facts())
			var got []string
			for _, s := range services {
				line := s.Name + " " + string(s.Spec.Type) + " " + strings.TrimPrefix(portSuffix(s.Spec.Ports[0].Port), ":")
				if n := s.Spec.Ports[0].NodePort; n != 0 {
					line += "/" + strings.TrimPrefix(portSuffix(n), ":")
				}
				if pod := s.Spec.Selector[LabelPodName]; pod != "" {
					line += " " + pod
				}
				got = append(got, line)
				if outside := s.Spec.Type != corev1.ServiceTypeClusterIP; outside != (s.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal) {
					t.Errorf("%s has the traffic policy %q", s.Name, s.Spec.ExternalTrafficPolicy)
				}
			}
			if diff := cmp.Diff(c.services, got); diff != "" {
				t.Errorf("Services (-want +got):\n%s", diff)
			}
			if got := advertisedAddress(b); got != c.advertised {
				t.Errorf("brokers say that they are at %s, want %s", got, c.advertised)
			}
			for i, want := range c.problems {
				if i >= len(problems) || !strings.Contains(problems[i].Message, want) {
					t.Errorf("problems are %+v, want one about %q", problems, want)
				}
			}
			if len(problems) != len(c.problems) {
				t.Errorf("problems are %+v, want %d", problems, len(c.problems))
			}
		})
	}
}

// Annotations with placeholders apply only to the per-pod Services. The others apply to all Services.
func TestAnnotationsOfListeners(t *testing.T) {
	services, _ := ListenerServices(externalBroker(), facts())
	want := map[string]map[string]string{
		"events-public":   {"lb.example.com/class": "udp"},
		"events-public-1": {"lb.example.com/class": "udp", "dns.example.com/name": "events-1.felix.example.com"},
	}
	for _, s := range services {
		if w, ok := want[s.Name]; ok {
			if diff := cmp.Diff(w, s.Annotations); diff != "" {
				t.Errorf("%s (-want +got):\n%s", s.Name, diff)
			}
			delete(want, s.Name)
		}
	}
	if len(want) > 0 {
		t.Errorf("there is no Service for %v", want)
	}
}

// Brokers advertise a pod's name to in-cluster clients, never a Service's.
func TestServerNames(t *testing.T) {
	b := externalBroker()
	b.Spec.Listeners = append(b.Spec.Listeners,
		v1alpha1.Listener{Name: "deep", Port: 7000, Type: v1alpha1.ListenerNodePort, AdvertisedHostTemplate: "felix.{ordinal}.example.com"},
		v1alpha1.Listener{Name: "one", Port: 7001, Type: v1alpha1.ListenerNodePort, AdvertisedHostTemplate: "192.0.2.9"})
	b.Status.Listeners = []v1alpha1.ListenerStatus{
		{Name: "public", Addresses: []string{"192.0.2.1:5443", "lb.example.net:5443", "[2001:db8::1]:5443", "bad"}},
		{Name: "nodes", Addresses: []string{"198.51.100.1:30500"}},
	}
	dns, ips := ServerNames(b)
	for _, want := range []string{
		"localhost", "events", "events.shop.svc", "events.shop.svc.cluster.local", "events-admin.shop.svc", "*.events-brokers.shop.svc",
		"*.events-brokers.shop.svc.cluster.local", "*.felix.example.com", "felix.0.example.com", "felix.2.example.com", "lb.example.net",
		"events-public.shop.svc", "events-old.shop.svc",
	} {
		if !slices.Contains(dns, want) {
			t.Errorf("%s is not among %v", want, dns)
		}
	}
	var texts []string
	for _, ip := range ips {
		texts = append(texts, ip.String())
	}
	if diff := cmp.Diff([]string{"192.0.2.1", "2001:db8::1", "192.0.2.9"}, texts); diff != "" {
		t.Errorf("addresses (-want +got):\n%s", diff)
	}
	slices.Sort(dns)
	if n := len(dns); n != len(slices.Compact(dns)) {
		t.Errorf("a name is there twice: %v", dns)
	}
}
