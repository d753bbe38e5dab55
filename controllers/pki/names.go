package pki

import (
	"net"
	"slices"

	"felix.dev/felix/internal/rules/mirrorrole"
)

// The identities in the peer, operator and mirror certificates. Brokers require exactly these values.
const (
	peerName    = "felix-peer"
	operatorURI = "felix://operator"
	mirrorURI   = mirrorrole.CertificateURI
)

// Leaves returns the certificates that a FelixBroker needs. The client-facing certificate is included only if server is
// true. That certificate covers the headless Service and its pods, each of services, and each DNS name or IP address in
// hosts.
func Leaves(namespace, headless string, services, hosts []string, server bool) []Leaf {
	leaves := []Leaf{
		{Name: NamePeer, Subject: "felix brokers of " + namespace, DNS: []string{peerName}, Server: true, Client: true},
		{Name: NameOperator, Subject: "felix operator", URIs: []string{operatorURI}, Client: true},
	}
	if !server {
		return leaves
	}
	l := Leaf{Name: NameServer, Subject: "felix brokers of " + namespace, Server: true}
	for _, name := range append([]string{"*." + headless, headless}, services...) {
		// The name that ends in ".svc" works with any cluster domain, because clients resolve it through their search
		// list.
		l.DNS = append(l.DNS, name+"."+namespace+".svc", name+"."+namespace+".svc.cluster.local")
	}
	for _, host := range hosts {
		if net.ParseIP(host) != nil {
			l.IPs = append(l.IPs, host)
		} else if host != "" {
			l.DNS = append(l.DNS, host)
		}
	}
	l.DNS, l.IPs = sortedUnique(l.DNS), sortedUnique(l.IPs)
	return append(leaves, l)
}

// sortedUnique returns the names sorted and deduplicated, so that reordering them does not cause a reissue.
func sortedUnique(names []string) []string {
	names = slices.Clone(names)
	slices.Sort(names)
	return slices.Compact(names)
}
