package status

import (
	"cmp"
	"net"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

// maxAddresses limits the addresses in a listener's status, which omits any further addresses.
const maxAddresses = 100

// listenerStatuses returns the addresses of each listener: its Service name, load balancer addresses or node addresses. A
// load balancer that is still being provisioned has none. If all pods advertise one Kafka address, it comes first.
func listenerStatuses(b *v1alpha1.FelixBroker, o *Observation) []v1alpha1.ListenerStatus {
	var out []v1alpha1.ListenerStatus
	for i, l := range desired.ExposedListeners(b) {
		s := v1alpha1.ListenerStatus{Name: l.Name}
		switch l.Type {
		case v1alpha1.ListenerLoadBalancer:
			s.Addresses = loadBalancerAddresses(o.Services, l)
		case v1alpha1.ListenerNodePort:
			s.Addresses = nodePortAddresses(o, desired.ListenerServiceName(b, l.Name))
		case v1alpha1.ListenerInternal:
			name := desired.ListenerServiceName(b, l.Name)
			if i == 0 {
				name = desired.ClientServiceName(b)
			}
			if slices.ContainsFunc(o.Services, func(s corev1.Service) bool { return s.Name == name }) {
				s.Addresses = []string{joinHostPort(name+"."+b.Namespace+".svc", l.Port)}
			}
		}
		if shared := desired.SharedKafkaAddress(b); shared != "" && l.Name == desired.KafkaListenerName {
			s.Addresses = append([]string{shared}, slices.DeleteFunc(s.Addresses, func(a string) bool { return a == shared })...)
		}
		s.Addresses = s.Addresses[:min(len(s.Addresses), maxAddresses)]
		out = append(out, s)
	}
	return out
}

// loadBalancerAddresses returns the addresses of a listener's Services, starting with the Service for all brokers.
func loadBalancerAddresses(services []corev1.Service, l v1alpha1.Listener) []string {
	var common, own []string
	for i := range services {
		s := &services[i]
		if s.Spec.Type != corev1.ServiceTypeLoadBalancer || s.Labels[desired.LabelListener] != l.Name {
			continue
		}
		for _, in := range s.Status.LoadBalancer.Ingress {
			host := in.Hostname
			host = cmp.Or(host, in.IP)
			switch {
			case host == "":
			case s.Labels[desired.LabelPod] == "":
				common = append(common, joinHostPort(host, l.Port))
			default:
				own = append(own, joinHostPort(host, l.Port))
			}
		}
	}
	slices.Sort(common)
	slices.Sort(own)
	return slices.Compact(append(common, own...))
}

func nodePortAddresses(o *Observation, name string) []string {
	i := slices.IndexFunc(o.Services, func(s corev1.Service) bool { return s.Name == name })
	if i < 0 {
		return nil
	}
	var out []string
	for _, p := range o.Services[i].Spec.Ports {
		if p.NodePort == 0 {
			continue
		}
		for _, host := range o.NodeAddresses {
			out = append(out, joinHostPort(host, p.NodePort))
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func joinHostPort(host string, port int32) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}
