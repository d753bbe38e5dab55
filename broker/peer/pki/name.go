package pki

import (
	"crypto/x509"
	"net/url"
	"slices"
)

// AnyNode is the DNS name that makes a certificate valid for every node.
const AnyNode = "felix-peer"

// nodeURI returns the URI name of a node. Unlike a DNS name, it can represent any node ID.
func nodeURI(node string) *url.URL {
	return &url.URL{Scheme: "felix", Host: "node", Path: "/" + node}
}

// Names reports whether cert is issued for node. It does not verify the signature.
func Names(cert *x509.Certificate, node string) bool {
	if node == "" {
		return false
	}
	if slices.Contains(cert.DNSNames, node) || slices.Contains(cert.DNSNames, AnyNode) {
		return true
	}
	want := nodeURI(node).String()
	return slices.ContainsFunc(cert.URIs, func(u *url.URL) bool { return u.String() == want })
}
