package kubetest

import (
	"crypto/tls"
	"crypto/x509"
	"math/big"
	"time"

	"felix.dev/felix/internal/base/certs"
)

// Certificates are the PEM certificates of a FelixBroker.
type Certificates struct {
	CA, OperatorCert, OperatorKey []byte

	server tls.Certificate
	roots  *x509.CertPool
}

// newCertificates generates a CA, a server certificate for a FelixBroker's pods and the operator's certificate.
func newCertificates(namespace, name string) (*Certificates, error) {
	template := certTemplate(1)
	template.IsCA, template.BasicConstraintsValid, template.KeyUsage = true, true, x509.KeyUsageCertSign
	ca, err := certs.Issue(template, nil, nil)
	if err != nil {
		return nil, err
	}
	template = certTemplate(2)
	template.DNSNames = []string{"*." + name + "-brokers." + namespace + ".svc"}
	server, err := certs.Issue(template, ca.Cert, ca.Key)
	if err != nil {
		return nil, err
	}
	operator, err := certs.Issue(certTemplate(3), ca.Cert, ca.Key)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(ca.Cert)
	return &Certificates{CA: ca.CertPEM, OperatorCert: operator.CertPEM, OperatorKey: operator.KeyPEM, server: server.TLS(), roots: roots}, nil
}

func certTemplate(serial int64) *x509.Certificate {
	return &x509.Certificate{
		SerialNumber: big.NewInt(serial), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
}
