package desired

import (
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

func withKafka(k v1alpha1.KafkaListener) func(*v1alpha1.FelixBroker) {
	return func(b *v1alpha1.FelixBroker) { b.Spec.Kafka = &k }
}

// kafkaFlags returns the Kafka arguments of the pod with ordinal 1, as the kubelet expands them.
func kafkaFlags(b *v1alpha1.FelixBroker) (flags []string) {
	expand := strings.NewReplacer("$(POD_NAME)", "events-1", "$(POD_INDEX)", "1")
	for _, arg := range PodSpec(b).Containers[0].Args {
		if strings.HasPrefix(arg, "--kafka") {
			flags = append(flags, expand.Replace(arg))
		}
	}
	return flags
}

// serverCertificate returns a certificate with the names that the operator requests.
func serverCertificate(b *v1alpha1.FelixBroker) *x509.Certificate {
	names, addrs := ServerNames(b)
	c := &x509.Certificate{DNSNames: names}
	for _, a := range addrs {
		c.IPAddresses = append(c.IPAddresses, a.AsSlice())
	}
	return c
}

func TestKafkaListener(t *testing.T) {
	const balancer = v1alpha1.ListenerLoadBalancer
	for name, tc := range map[string]struct {
		kafka      v1alpha1.KafkaListener
		relay      bool
		advertised string
		services   []string // name, type, node port and selected pod
	}{
		"brokers": {advertised: "events-1.events-brokers.shop.svc:9092", services: []string{"events-kafka ClusterIP 0"}},
		"relays":  {relay: true, advertised: "events-kafka.shop.svc:9092", services: []string{"events-kafka ClusterIP 0"}},
		"one load balancer": {
			kafka:      v1alpha1.KafkaListener{Type: balancer, AdvertisedHostTemplate: "kafka.example.com"},
			advertised: "kafka.example.com:9092", services: []string{"events-kafka LoadBalancer 0"},
		},
		"relays behind an IP address": {
			kafka: v1alpha1.KafkaListener{Type: balancer, Port: 9094, AdvertisedHostTemplate: "192.0.2.7"}, relay: true,
			advertised: "192.0.2.7:9094", services: []string{"events-kafka LoadBalancer 0"},
		},
		"a load balancer for each broker": {
			kafka:      v1alpha1.KafkaListener{Type: balancer, AdvertisedHostTemplate: "k{ordinal}.example.com"},
			advertised: "k1.example.com:9092",
			services:   []string{"events-kafka LoadBalancer 0", "events-kafka-0 LoadBalancer 0 events-0", "events-kafka-1 LoadBalancer 0 events-1"},
		},
		"node port": {
			kafka:      v1alpha1.KafkaListener{Type: v1alpha1.ListenerNodePort, Port: 30092, AdvertisedHostTemplate: "kafka.{pod}.example.com"},
			advertised: "kafka.events-1.example.com:30092", services: []string{"events-kafka NodePort 30092"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, f := broker(withKafka(tc.kafka)), facts(func(f *Facts) { f.Replicas = 2 })
			if tc.relay {
				b = broker(externalUpstream, withKafka(tc.kafka))
			}
			port := b.Spec.Kafka.Port
			if diff := cmp.Diff([]string{fmt.Sprint("--kafka=:", port), "--kafka-advertise=" + tc.advertised}, kafkaFlags(b)); diff != "" {
				t.Errorf("arguments (-want +got):\n%s", diff)
			}
			all, problems := objects(t, b, f)
			var services []string
			for _, o := range all {
				s, ok := o.(*corev1.Service)
				if !ok || s.Labels[LabelListener] != "kafka" {
					continue
				}
				p := s.Spec.Ports[0]
				if len(s.Spec.Ports) != 1 || p.Port != port || p.Protocol != corev1.ProtocolTCP || p.TargetPort.StrVal != "kafka" {
					t.Errorf("Service %s has the ports %+v", s.Name, s.Spec.Ports)
				}
				services = append(services, strings.TrimSpace(fmt.Sprintln(s.Name, s.Spec.Type, p.NodePort, s.Spec.Selector[LabelPodName])))
			}
			if diff := cmp.Diff(tc.services, services); diff != "" || len(problems) > 0 {
				t.Errorf("problems %v, Services (-want +got):\n%s", problems, diff)
			}
			host, _, err := net.SplitHostPort(tc.advertised)
			testkit.Must(t, err)
			testkit.Must(t, serverCertificate(b).VerifyHostname(host))
			testkit.Must(t, serverCertificate(b).VerifyHostname("events-kafka.shop.svc"))
			if !slices.Contains(containerPorts(b), corev1.ContainerPort{Name: "kafka", ContainerPort: port, Protocol: corev1.ProtocolTCP}) {
				t.Error("the container port is missing")
			}
			if !slices.ContainsFunc(NetworkPolicy(b, f).Spec.Ingress, func(r networkingv1.NetworkPolicyIngressRule) bool {
				return cmp.Equal(r, ingressRule(corev1.ProtocolTCP, port))
			}) {
				t.Error("the ingress rule is missing")
			}
		})
	}
}

func TestCertificateCoversKafkaLoadBalancer(t *testing.T) {
	b := broker(withKafka(v1alpha1.KafkaListener{Type: v1alpha1.ListenerLoadBalancer, AdvertisedHostTemplate: "{pod}.example.com"}))
	b.Status.Listeners = []v1alpha1.ListenerStatus{{Name: "kafka", Addresses: []string{"lb.example.net:9092"}}}
	testkit.Must(t, serverCertificate(b).VerifyHostname("lb.example.net"))
}

// Pods that run an older image read the same ConfigMap, and would not restart if it had a key that they do not know.
func TestKafkaSettingsAreNotInConfigMap(t *testing.T) {
	b := broker(withKafka(v1alpha1.KafkaListener{Plaintext: true, AutoCreateTopics: true, Compaction: new(false), FetchCompression: "Never", DefaultRetention: "168h", DefaultRouting: "CRC32"}))
	if diff := cmp.Diff(configOf(broker(), facts()), configOf(b, facts())); diff != "" {
		t.Error(diff)
	}
	if flags := kafkaFlags(b); !slices.Contains(flags, "--kafka-plaintext") || !slices.Contains(flags, "--kafka-auto-create-topics") ||
		!slices.Contains(flags, "--kafka-default-retention=168h") || !slices.Contains(flags, "--kafka-default-routing=crc32") ||
		!slices.Contains(flags, "--kafka-compaction=false") || !slices.Contains(flags, "--kafka-fetch-compression=never") {
		t.Errorf("got the arguments %q", flags)
	}
}
