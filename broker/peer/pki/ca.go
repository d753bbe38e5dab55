package pki

import (
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/certs"
)

const (
	caCert = "ca.crt"
	caKey  = "ca.key"

	// caValidity is long because replacing the CA requires a change on every broker.
	caValidity = 10 * 365 * 24 * time.Hour
	// clockSkew backdates new certificates, so that brokers with slower clocks accept them.
	clockSkew = time.Hour
)

// CreateCA writes the CA of a new cluster to dir as ca.crt and ca.key. Every broker needs ca.crt, but none needs
// ca.key. If either file exists, CreateCA returns an error that wraps fs.ErrExist.
func CreateCA(dir string, now time.Time) error {
	certFile, keyFile := filepath.Join(dir, caCert), filepath.Join(dir, caKey)
	for _, name := range []string{certFile, keyFile} {
		if _, err := os.Lstat(name); err == nil {
			return fmt.Errorf("pki: %s: %w: refusing to overwrite the cluster CA", name, fs.ErrExist)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("pki: create CA: %w", err)
		}
	}
	ca := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "felix cluster CA"},
		NotBefore:             now.Add(-clockSkew),
		NotAfter:              now.Add(caValidity),
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	pair, err := certs.Issue(ca, nil, nil)
	if err != nil {
		return fmt.Errorf("pki: create CA: %w", err)
	}
	// Write the key first, so that a crash cannot leave a certificate without its key.
	if err := vfs.MkdirAllSync(vfs.OS, dir, 0o700); err != nil {
		return fmt.Errorf("pki: create CA: %w", err)
	}
	if err := vfs.WriteFileAtomic(vfs.OS, keyFile, pair.KeyPEM, 0o600); err != nil {
		return fmt.Errorf("pki: create CA: %w", err)
	}
	if err := vfs.WriteFileAtomic(vfs.OS, certFile, pair.CertPEM, 0o644); err != nil {
		return fmt.Errorf("pki: create CA: %w", err)
	}
	return nil
}

// loadCA reads the files that CreateCA wrote. pemText is the whole certificate file.
func loadCA(dir string) (cert *x509.Certificate, pemText []byte, key crypto.Signer, err error) {
	certFile, keyFile := filepath.Join(dir, caCert), filepath.Join(dir, caKey)
	pemText, err = readFile(certFile)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("CA: %w", err)
	}
	parsed, err := parseCertificates(pemText)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("CA %s: %w", certFile, err)
	}
	keyText, err := readFile(keyFile)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("CA key: %w", err)
	}
	key, err = parseKey(keyText)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("CA key %s: %w", keyFile, err)
	}
	// Find the certificate that matches the key. During a CA rotation, the file contains both the old and the new CA.
	for _, c := range parsed {
		if public, ok := c.PublicKey.(interface{ Equal(x crypto.PublicKey) bool }); ok && public.Equal(key.Public()) {
			return c, pemText, key, nil
		}
	}
	return nil, nil, nil, fmt.Errorf("%s does not match any certificate in %s", keyFile, certFile)
}
