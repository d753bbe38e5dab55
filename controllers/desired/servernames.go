package desired

import (
	"net"
	"net/netip"
	"strings"

	"felix.dev/felix/api/v1alpha1"
)

// ServerNames returns the subject alternative names of the client-facing certificate. They cover the Services, with and
// without cluster.local, all possible pods, the advertised external hosts, and the load balancer addresses in the status.
func ServerNames(b *v1alpha1.FelixBroker) (dns []string, ips []netip.Addr) {
	var n nameSet
	n.addDNS("localhost") // for clients that connect through kubectl port-forward
	n.addService(b, ClientServiceName(b))
	n.addService(b, AdminServiceName(b))
	n.addDNS("*."+HeadlessServiceName(b)+"."+b.Namespace+".svc", "*."+HeadlessServiceName(b)+"."+b.Namespace+".svc.cluster.local")
	if b.Spec.HTTP != nil {
		n.addService(b, httpServiceName(b))
	}
	for i, l := range listeners(b) {
		if hasOwnService(i, l) {
			n.addService(b, ListenerServiceName(b, l.Name))
		}
		if advertisesExternally(l) {
			n.addAdvertised(b, l.AdvertisedHostTemplate)
		}
		if l.Type == v1alpha1.ListenerLoadBalancer {
			for _, a := range listenerHosts(b, l.Name) {
				n.addHost(a)
			}
		}
	}
	n.addKafka(b)
	return n.names, n.addrs
}

// WithClusterDomain returns names plus a copy of each ".svc" name with domain appended. Relays need these fully
// qualified names in their certificate, because they redirect clients to the targets of SRV records.
func WithClusterDomain(names []string, domain string) []string {
	var n nameSet
	n.addDNS(names...)
	for _, name := range names {
		if domain != "" && strings.HasSuffix(name, ".svc") {
			n.addDNS(name + "." + domain)
		}
	}
	return n.names
}

// nameSet collects DNS names and IP addresses in insertion order, without duplicates.
type nameSet struct {
	names []string
	addrs []netip.Addr
	seen  map[string]bool
}

func (n *nameSet) add(name string) (added bool) {
	if n.seen == nil {
		n.seen = map[string]bool{}
	}
	added = name != "" && !n.seen[name]
	n.seen[name] = true
	return added
}

func (n *nameSet) addDNS(names ...string) {
	for _, name := range names {
		if n.add(name) {
			n.names = append(n.names, name)
		}
	}
}

func (n *nameSet) addService(b *v1alpha1.FelixBroker, name string) {
	in := name + "." + b.Namespace
	n.addDNS(name, in, in+".svc", in+".svc.cluster.local")
}

// addAdvertised adds the hosts of a template. If the hosts differ only in the first label, it adds a wildcard, so that
// scaling does not change the certificate. Otherwise it adds each pod's host.
func (n *nameSet) addAdvertised(b *v1alpha1.FelixBroker, template string) {
	head, rest, _ := strings.Cut(template, ".")
	switch {
	case !hasPlaceholder(template):
		n.addHost(template)
	case hasPlaceholder(head) && !hasPlaceholder(rest) && strings.Contains(rest, "."):
		n.addDNS("*." + rest)
	default:
		for ordinal := range max(b.Replicas(), b.Status.Replicas) {
			pod := PodName(b, ordinal)
			n.addHost(expandPlaceholders(template, pod, strings.TrimPrefix(pod, b.Name+"-")))
		}
	}
}

func (n *nameSet) addHost(host string) {
	addr, err := netip.ParseAddr(host)
	if err != nil {
		n.addDNS(host)
	} else if n.add(host) {
		n.addrs = append(n.addrs, addr)
	}
}

func listenerHosts(b *v1alpha1.FelixBroker, listener string) []string {
	var hosts []string
	for _, l := range b.Status.Listeners {
		if l.Name != listener {
			continue
		}
		for _, a := range l.Addresses {
			if host, _, err := net.SplitHostPort(a); err == nil {
				hosts = append(hosts, host)
			}
		}
	}
	return hosts
}
