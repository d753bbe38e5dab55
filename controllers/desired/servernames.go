package desired

import (
	"net"
	"net/netip"
	"strings"

	"felix.dev/felix/api/v1alpha1"
)

// ServerNames are the names and addresses that the certificate that clients see has to hold: those of the Services with
// and without the usual cluster domain, those of all pods that there can be, and what is advertised outside. Addresses of
// load balancers are those that the status has.
func ServerNames(b *v1alpha1.FelixBroker) (dns []string, ips []netip.Addr) {
	var n nameSet
	n.dns("localhost") // kubectl port-forward
	n.service(b, ClientServiceName(b))
	n.service(b, AdminServiceName(b))
	n.dns("*."+HeadlessServiceName(b)+"."+b.Namespace+".svc", "*."+HeadlessServiceName(b)+"."+b.Namespace+".svc.cluster.local")
	if b.Spec.HTTP != nil {
		n.service(b, httpServiceName(b))
	}
	for i, l := range listeners(b) {
		if hasOwnService(i, l) {
			n.service(b, ListenerServiceName(b, l.Name))
		}
		if advertisesOutside(l) {
			n.advertised(b, l.AdvertisedHostTemplate)
		}
		if l.Type == v1alpha1.ListenerLoadBalancer {
			for _, a := range addressesOf(b, l.Name) {
				n.host(a)
			}
		}
	}
	return n.names, n.addrs
}

// WithClusterDomain returns names plus the fully qualified form of each Service and pod name. Relays need that form,
// because they redirect clients to the targets of SRV records.
func WithClusterDomain(names []string, domain string) []string {
	var n nameSet
	n.dns(names...)
	for _, name := range names {
		if domain != "" && strings.HasSuffix(name, ".svc") {
			n.dns(name + "." + domain)
		}
	}
	return n.names
}

// nameSet keeps what it is told, once, in the order in which it is told.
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

func (n *nameSet) dns(names ...string) {
	for _, name := range names {
		if n.add(name) {
			n.names = append(n.names, name)
		}
	}
}

// service adds the forms in which people write the name of a Service.
func (n *nameSet) service(b *v1alpha1.FelixBroker, name string) {
	in := name + "." + b.Namespace
	n.dns(name, in, in+".svc", in+".svc.cluster.local")
}

// advertised adds the hosts of a template: with a wildcard where the pods differ in the first label only, so that a
// certificate need not change with the number of brokers, and one by one otherwise.
func (n *nameSet) advertised(b *v1alpha1.FelixBroker, template string) {
	head, rest, _ := strings.Cut(template, ".")
	switch {
	case !marked(template):
		n.host(template)
	case marked(head) && !marked(rest) && strings.Contains(rest, "."):
		n.dns("*." + rest)
	default:
		for ordinal := range max(b.Replicas(), b.Status.Replicas) {
			pod := PodName(b, ordinal)
			n.host(expand(template, pod, strings.TrimPrefix(pod, b.Name+"-")))
		}
	}
}

func (n *nameSet) host(host string) {
	addr, err := netip.ParseAddr(host)
	if err != nil {
		n.dns(host)
	} else if n.add(host) {
		n.addrs = append(n.addrs, addr)
	}
}

// addressesOf are the hosts at which a listener can be reached, as the status says.
func addressesOf(b *v1alpha1.FelixBroker, listener string) []string {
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
