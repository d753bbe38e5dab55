package testkit

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"net/url"
	"os"
	"testing"
	"time"

	"felix.dev/felix/internal/base/certs"
)

// CA is a certificate authority for one test.
type CA struct {
	t    testing.TB
	root tls.Certificate
}

// NewCA generates a CA. Give each CA its own name, because a TLS client selects its certificate by the CA's name.
func NewCA(t testing.TB, name string) *CA {
	t.Helper()
	ca := &CA{t: t}
	ca.root = ca.Issue(&x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	})
	return ca
}

// Issue signs template for a new key. The certificate is valid from an hour ago until an hour from now.
func (ca *CA) Issue(template *x509.Certificate) tls.Certificate {
	ca.t.Helper()
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	pair, err := certs.Issue(template, ca.root.Leaf, ca.root.PrivateKey) // self-signed when NewCA issues the root
	Must(ca.t, err)
	return pair.TLS()
}

// Client issues a client certificate with the given URI names.
func (ca *CA) Client(uris ...string) tls.Certificate {
	ca.t.Helper()
	template := &x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, uri := range uris {
		u, err := url.Parse(uri)
		if err != nil {
			ca.t.Fatal(err)
		}
		template.URIs = append(template.URIs, u)
	}
	return ca.Issue(template)
}

// Server issues a server certificate with the given DNS names.
func (ca *CA) Server(names ...string) tls.Certificate {
	ca.t.Helper()
	return ca.Issue(&x509.Certificate{DNSNames: names, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
}

// Cert returns the CA's certificate.
func (ca *CA) Cert() *x509.Certificate { return ca.root.Leaf }

// PEM returns the CA's certificate in PEM.
func (ca *CA) PEM() []byte {
	cert, _ := EncodePEM(ca.t, ca.root)
	return cert
}

// Pool returns a pool that trusts only this CA.
func (ca *CA) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(ca.Cert())
	return pool
}

// EncodePEM returns a certificate and its private key in PEM.
func EncodePEM(t testing.TB, pair tls.Certificate) (cert, key []byte) {
	t.Helper()
	key, err := certs.EncodeKey(pair.PrivateKey)
	Must(t, err)
	return certs.Encode(pair.Leaf), key
}

// WriteCAs atomically replaces file with a bundle of the CAs' certificates.
func WriteCAs(t testing.TB, file string, cas ...*CA) {
	t.Helper()
	var bundle []byte
	for _, ca := range cas {
		bundle = append(bundle, ca.PEM()...)
	}
	next := file + ".next"
	if err := errors.Join(os.WriteFile(next, bundle, 0o600), os.Rename(next, file)); err != nil {
		t.Fatal(err)
	}
}
