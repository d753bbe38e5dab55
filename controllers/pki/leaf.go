package pki

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"time"

	"felix.dev/felix/internal/base/certs"
)

func issueLeaf(ca *authority, l Leaf, now time.Time, validFor time.Duration) (Data, *x509.Certificate, error) {
	return issueLeafFrom(ca, l, now.Add(-leafBackdate), now, validFor)
}

func issueLeafFrom(ca *authority, l Leaf, notBefore, now time.Time, validFor time.Duration) (Data, *x509.Certificate, error) {
	notAfter := now.Add(validFor)
	if notAfter.After(ca.cert.NotAfter) {
		notAfter = ca.cert.NotAfter
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: l.Subject},
		NotBefore:             notBefore,
		NotAfter:              notAfter,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		BasicConstraintsValid: true,
		DNSNames:              l.DNS,
	}
	for _, text := range l.URIs {
		u, err := url.Parse(text)
		if err != nil {
			return nil, nil, fmt.Errorf("issue certificate %s: parse URI %q: %w", l.Name, text, err)
		}
		template.URIs = append(template.URIs, u)
	}
	for _, text := range l.IPs {
		template.IPAddresses = append(template.IPAddresses, net.ParseIP(text))
	}
	if l.Server {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	if l.Client {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
	}
	pair, err := certs.Issue(template, ca.cert, ca.key)
	if err != nil {
		return nil, nil, fmt.Errorf("issue certificate %s: %w", l.Name, err)
	}
	return Data{KeyCert: pair.CertPEM, KeyKey: pair.KeyPEM}, pair.Cert, nil
}

// reissueReason parses a leaf and returns why it must be reissued, or "" if it is still usable.
func reissueReason(d Data, l Leaf, now time.Time, renewBefore time.Duration) (*x509.Certificate, string) {
	if len(d[KeyCert]) == 0 || len(d[KeyKey]) == 0 {
		return nil, "no certificate existed"
	}
	cert, _, err := parsePair(d[KeyCert], d[KeyKey])
	switch {
	case err != nil:
		return nil, "the previous certificate is invalid: " + err.Error()
	case now.Before(cert.NotBefore):
		return cert, "the previous certificate is not valid yet"
	case !now.Before(cert.NotAfter):
		return cert, "the previous certificate has expired"
	case !now.Before(renewAt(cert, renewBefore)):
		return cert, "the previous certificate expires soon"
	case !matchesLeaf(cert, l):
		return cert, "the required subject alternative names or key usages changed"
	}
	return cert, ""
}

// renewAt returns when a leaf must be renewed: the given duration before its expiry, capped at two thirds of its
// validity. Without the cap, a leaf whose validity was shortened by the CA's expiry would be reissued in every Step.
func renewAt(cert *x509.Certificate, before time.Duration) time.Time {
	return cert.NotAfter.Add(-min(before, cert.NotAfter.Sub(cert.NotBefore)*2/3))
}

// matchesLeaf reports whether cert has exactly the names and key usages of l.
func matchesLeaf(cert *x509.Certificate, l Leaf) bool {
	var uris, ips []string
	for _, u := range cert.URIs {
		uris = append(uris, u.String())
	}
	for _, ip := range cert.IPAddresses {
		ips = append(ips, ip.String())
	}
	var wanted []string
	for _, text := range l.IPs {
		wanted = append(wanted, net.ParseIP(text).String())
	}
	return sameSet(cert.DNSNames, l.DNS) && sameSet(uris, l.URIs) && sameSet(ips, wanted) &&
		slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageServerAuth) == l.Server &&
		slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageClientAuth) == l.Client
}

func sameSet(a, b []string) bool { return slices.Equal(sortedUnique(a), sortedUnique(b)) }

// withBundle returns a copy of d with a new CA bundle, or d itself if the bundle is unchanged.
func (d Data) withBundle(bundle []byte) Data {
	if bytes.Equal(d[KeyBundle], bundle) {
		return d
	}
	out := maps.Clone(d)
	out[KeyBundle] = bundle
	return out
}
