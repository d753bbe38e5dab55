package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net"
	"time"
)

// identity is a self-signed certificate for 127.0.0.1 and its key, in DER.
type identity struct{ Certificate, Key []byte }

func newIdentity() (id identity, _ error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return id, err
	}
	template := &x509.Certificate{NotAfter: time.Now().Add(24 * time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	if id.Certificate, err = x509.CreateCertificate(rand.Reader, template, template, key.Public(), key); err != nil {
		return id, err
	}
	id.Key, err = x509.MarshalECPrivateKey(key)
	return id, err
}

// config returns a TLS configuration that presents and trusts the certificate.
func (id identity) config() (*tls.Config, error) {
	cert, err := x509.ParseCertificate(id.Certificate)
	if err != nil {
		return nil, err
	}
	key, err := x509.ParseECPrivateKey(id.Key)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(cert)
	return &tls.Config{
		MinVersion: tls.VersionTLS13, RootCAs: roots,
		Certificates: []tls.Certificate{{Certificate: [][]byte{id.Certificate}, PrivateKey: key}},
	}, nil
}
