package kafka

import (
	"crypto/tls"
	"net"
)

// certifiedHost returns "localhost" if host is its IP address and the certificate is valid only for the name. Otherwise
// it returns host. Clients verify the advertised host, and Java does not send localhost as a TLS server name.
func certifiedHost(host string, certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)) string {
	if ip := net.ParseIP(host); !ip.Equal(net.IPv4(127, 0, 0, 1)) && !ip.Equal(net.IPv6loopback) {
		return host
	}
	cert, err := certificate(&tls.ClientHelloInfo{})
	if err != nil || cert.Leaf == nil {
		return host
	}
	if cert.Leaf.VerifyHostname(host) != nil && cert.Leaf.VerifyHostname("localhost") == nil {
		return "localhost"
	}
	return host
}
