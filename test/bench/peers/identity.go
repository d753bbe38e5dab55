package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"
)

// identity is a self-signed certificate for 127.0.0.1 and its key, in DER.
type identity struct{ Certificate, Key []byte }

func newIdentity() (id identity, _ error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return id, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "bench"}, // Java rejects a certificate without an issuer
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	if id.Certificate, err = x509.CreateCertificate(rand.Reader, template, template, key.Public(), key); err != nil {
		return id, err
	}
	id.Key, err = x509.MarshalPKCS8PrivateKey(key)
	return id, err
}

// config returns a TLS configuration that presents and trusts the certificate.
func (id identity) config() (*tls.Config, error) {
	cert, err := x509.ParseCertificate(id.Certificate)
	if err != nil {
		return nil, err
	}
	key, err := x509.ParsePKCS8PrivateKey(id.Key)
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

// The files that writeIdentity creates. keystoreFile contains the key and the certificate.
const certFile, keyFile, keystoreFile = "tls.crt", "tls.key", "keystore.pem"

// writeIdentity writes a new identity into the program's directory, and returns its configuration.
func (p *program) writeIdentity() (*tls.Config, error) {
	id, err := newIdentity()
	if err != nil {
		return nil, err
	}
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: id.Certificate})
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: id.Key})
	conf, err := id.config()
	return conf, errors.Join(err, p.writeFile(certFile, cert), p.writeFile(keyFile, key), p.writeFile(keystoreFile, append(key, cert...)))
}

// mintToken writes the key set b.jwks into the program's directory, and returns a token for the tenant b.
func (p *program) mintToken(ctx context.Context, felix string) (token string, _ error) {
	for _, args := range []string{"token keygen --out b.pem --jwks b.jwks", "token mint --key b.pem --tenant b"} {
		out, err := p.command(ctx, felix, strings.Fields(args)...).Output()
		if err != nil {
			return "", fmt.Errorf("felix %s: %w", args, err)
		}
		token = strings.TrimSpace(string(out))
	}
	return token, nil
}
