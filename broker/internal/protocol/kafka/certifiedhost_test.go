package kafka

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"
)

func TestLocalhostIsAdvertisedIfTheCertificateLacksItsAddress(t *testing.T) {
	for _, c := range []struct{ host, name, ip, want string }{
		{"127.0.0.1", "localhost", "::1", "localhost"},
		{"::1", "localhost", "127.0.0.1", "localhost"},
		{"127.0.0.1", "localhost", "127.0.0.1", "127.0.0.1"},
		{"127.0.0.1", "broker", "::1", "127.0.0.1"},
		{"127.0.0.2", "localhost", "::1", "127.0.0.2"},
		{"broker", "localhost", "::1", "broker"},
	} {
		got := certifiedHost(c.host, func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return &tls.Certificate{Leaf: &x509.Certificate{DNSNames: []string{c.name}, IPAddresses: []net.IP{net.ParseIP(c.ip)}}}, nil
		})
		if got != c.want {
			t.Errorf("certifiedHost(%s) with a certificate for %s and %s = %s, want %s", c.host, c.name, c.ip, got, c.want)
		}
	}
}
