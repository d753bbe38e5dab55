package pki

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"

	"felix.dev/felix/internal/base/certs"
	"felix.dev/felix/internal/text/usertext"
)

// maxFile is the size above which a PEM file is rejected. It allows several hundred certificates.
const maxFile = 1 << 20

func readFile(name string) ([]byte, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if info.Size() > maxFile {
		return nil, fmt.Errorf("%s: certificate file is too large (%d bytes)", name, info.Size())
	}
	return usertext.ReadFile(name)
}

func parsePool(text []byte) (*x509.CertPool, error) {
	parsed, err := parseCertificates(text)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, c := range parsed {
		if !c.IsCA {
			return nil, fmt.Errorf("certificate %q is not a CA certificate", c.Subject)
		}
		pool.AddCert(c)
	}
	return pool, nil
}

func parseCertificates(text []byte) ([]*x509.Certificate, error) {
	parsed, err := certs.Parse(text)
	if errors.Is(err, certs.ErrNoCertificate) {
		return nil, errors.New("no certificate in the file")
	}
	return parsed, err
}

func parseKey(text []byte) (crypto.Signer, error) {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != certs.KeyBlock {
		return nil, errors.New("no private key (PKCS #8) in the file")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a key of type %T cannot sign", key)
	}
	return signer, nil
}

// Serials returns the sorted hexadecimal serial numbers of PEM certificates, or nil if text cannot be parsed.
func Serials(text []byte) []string {
	parsed, err := parseCertificates(text)
	if err != nil {
		return nil
	}
	out := make([]string, 0, len(parsed))
	for _, c := range parsed {
		out = append(out, Serial(c))
	}
	slices.Sort(out)
	return out
}

// Serial returns a certificate's serial number in hexadecimal.
func Serial(c *x509.Certificate) string { return c.SerialNumber.Text(16) }
