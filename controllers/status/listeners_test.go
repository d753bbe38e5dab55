package status

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

func TestListenerAddresses(t *testing.T) {
	b := broker(func(b *v1alpha1.FelixBroker) {
		b.Spec.Listeners = []v1alpha1.Listener{
			{Name: "quic", Port: 5000, Type: v1alpha1.ListenerInternal},
			{Name: "two", Port: 5010, Type: v1alpha1.ListenerInternal},
			{Name: "lb", Port: 5443, Type: v1alpha1.ListenerLoadBalancer},
			{Name: "node", Port: 30000, Type: v1alpha1.ListenerNodePort},
			{Name: "missing", Port: 6000, Type: v1alpha1.ListenerNodePort},
		}
	})
	service := func(name, listener, pod string, kind corev1.ServiceType, nodePort int32, ingress ...corev1.LoadBalancerIngress) corev1.Service {
		s := corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{desired.LabelListener: listener}}}
		if pod != "" {
			s.Labels[desired.LabelPod] = pod
		}
		s.Spec.Type = kind
		s.Spec.Ports = []corev1.ServicePort{{NodePort: nodePort}}
		s.Status.LoadBalancer.Ingress = ingress
		return s
	}
	const lb = corev1.ServiceTypeLoadBalancer
	o := observation(func(o *Observation) {
		o.NodeAddresses = []string{"198.51.100.2", "198.51.100.1", "198.51.100.2"}
		o.Services = []corev1.Service{
			service("events", "quic", "", corev1.ServiceTypeClusterIP, 0),
			service("events-two", "two", "", corev1.ServiceTypeClusterIP, 0),
			service("events-lb-1", "lb", "events-1", lb, 31001, corev1.LoadBalancerIngress{IP: "192.0.2.3"}),
			service("events-lb-0", "lb", "events-0", lb, 31002, corev1.LoadBalancerIngress{IP: "2001:db8::1"}),
			service("events-lb-2", "lb", "events-2", lb, 31003),
			service("events-lb", "lb", "", lb, 31000, corev1.LoadBalancerIngress{Hostname: "lb.example.net", IP: "192.0.2.9"}, corev1.LoadBalancerIngress{}),
			service("events-node", "node", "", corev1.ServiceTypeNodePort, 30000),
		}
	})
	want := []v1alpha1.ListenerStatus{
		{Name: "quic", Addresses: []string{"events.shop.svc:5000"}},
		{Name: "two", Addresses: []string{"events-two.shop.svc:5010"}},
		{Name: "lb", Addresses: []string{"lb.example.net:5443", "192.0.2.3:5443", "[2001:db8::1]:5443"}},
		{Name: "node", Addresses: []string{"198.51.100.1:30000", "198.51.100.2:30000"}},
		{Name: "missing"},
	}
	if diff := cmp.Diff(want, Broker(b, o).Listeners); diff != "" {
		t.Errorf("listeners (-want +got):\n%s", diff)
	}
}

func TestKafkaListenerAddresses(t *testing.T) {
	const lb = v1alpha1.ListenerLoadBalancer
	service := corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "events-kafka", Labels: map[string]string{desired.LabelListener: "kafka"}}}
	service.Spec.Type = corev1.ServiceTypeLoadBalancer
	service.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.0.2.9"}}
	o := observation(func(o *Observation) { o.Services = []corev1.Service{service} })
	for _, tc := range []struct {
		kind v1alpha1.ListenerType
		host string
		want []string
	}{
		{v1alpha1.ListenerInternal, "", []string{"events-kafka.shop.svc:9092"}},
		{lb, "{pod}.example.com", []string{"192.0.2.9:9092"}},
		{lb, "kafka.example.com", []string{"kafka.example.com:9092", "192.0.2.9:9092"}},
		{lb, "192.0.2.9", []string{"192.0.2.9:9092"}},
	} {
		b := broker(func(b *v1alpha1.FelixBroker) {
			b.Spec.Kafka = &v1alpha1.KafkaListener{Port: 9092, Type: tc.kind, AdvertisedHostTemplate: tc.host}
		})
		if diff := cmp.Diff([]v1alpha1.ListenerStatus{{Name: "kafka", Addresses: tc.want}}, Broker(b, o).Listeners[1:]); diff != "" {
			t.Errorf("%s %q (-want +got):\n%s", tc.kind, tc.host, diff)
		}
	}
}
