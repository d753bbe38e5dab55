package desired

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
)

func TestServicesPreferTheCallersZone(t *testing.T) {
	for _, prefer := range []bool{false, true} {
		b, l := broker(), v1alpha1.Listener{Name: "x", Port: 5000, Type: v1alpha1.ListenerLoadBalancer}
		b.Spec.PreferSameZone, b.Spec.HTTP = prefer, &v1alpha1.HTTPListener{Port: 5080}
		for s, want := range map[*corev1.Service]bool{
			ClientService(b): prefer, httpService(b): prefer, listenerService(b, l): prefer,
			HeadlessService(b): false, AdminService(b): false, podService(b, l, 0): false,
		} {
			if d := s.Spec.TrafficDistribution; (d != nil) != want || want && *d != "PreferClose" {
				t.Errorf("%s with preferSameZone %t: got %s, want PreferClose = %t", s.Name, prefer, &s.Spec, want)
			}
		}
	}
}

func TestFollowerFetchingIsAnArgument(t *testing.T) {
	for _, want := range []bool{false, true} {
		args := kafkaArgs(broker(withKafka(v1alpha1.KafkaListener{FollowerFetching: want})))
		if slices.Contains(args, "--kafka-follower-fetching") != want {
			t.Errorf("arguments: got %q, want the flag = %t", args, want)
		}
	}
}
