package kubetest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"time"
)

// Certificates are the PEM certificates of a FelixBroker.
type Certificates struct {
	CA, OperatorCert, OperatorKey []byte

	server tls.Certificate
	roots  *x509.CertPool
}

// newCertificates generates a CA, a server certificate for a FelixBroker's pods and the operator's certificate.
func newCertificates(namespace, name string) (*Certificates, error) {
	caKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	ca := certTemplate(1)
	ca.IsCA, ca.BasicConstraintsValid, ca.KeyUsage = true, true, x509.KeyUsageCertSign
	der, err := x509.CreateCertificate(rand.Reader, ca, ca, caKey.Public(), caKey)
	if err != nil {
		return nil, err
	}
	p := &Certificates{CA: encodePEM("CERTIFICATE", der), roots: x509.NewCertPool()}
	p.roots.AppendCertsFromPEM(p.CA)
	issue := func(c *x509.Certificate) (cert, key []byte, err error) {
		k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return nil, nil, err
		}
		der, err := x509.CreateCertificate(rand.Reader, c, ca, k.Public(), caKey)
		if err != nil {
			return nil, nil, err
		}
		raw, err := x509.MarshalPKCS8PrivateKey(k)
		return encodePEM("CERTIFICATE", der), encodePEM("PRIVATE KEY", raw), err
	}
	server := certTemplate(2)
	server.DNSNames = []string{"*." + name + "-brokers." + namespace + ".svc"}
	cert, key, err := issue(server)
	if err != nil {
		return nil, err
	}
	if p.server, err = tls.X509KeyPair(cert, key); err != nil {
		return nil, err
	}
	p.OperatorCert, p.OperatorKey, err = issue(certTemplate(3))
	return p, err
}

func certTemplate(serial int64) *x509.Certificate {
	return &x509.Certificate{
		SerialNumber: big.NewInt(serial), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
}

func encodePEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}
