package pki

import (
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"

	"felix.dev/felix/internal/base/certs"
)

// parsePair parses a certificate and its private key, and checks that they match.
func parsePair(certText, keyText []byte) (*x509.Certificate, *ecdsa.PrivateKey, error) {
	certificates, err := certs.Parse(certText)
	if err != nil {
		return nil, nil, fmt.Errorf("parse certificate: %w", err)
	}
	block, _ := pem.Decode(keyText)
	if block == nil {
		return nil, nil, errors.New("parse private key: no PEM block found")
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, nil, fmt.Errorf("parse private key: %w", err)
	}
	key, ok := parsed.(*ecdsa.PrivateKey)
	if !ok {
		return nil, nil, fmt.Errorf("private key has type %T; only ECDSA keys are supported", parsed)
	}
	if !key.PublicKey.Equal(certificates[0].PublicKey) {
		return nil, nil, errors.New("private key does not match the certificate")
	}
	return certificates[0], key, nil
}

// formatSerial formats a certificate's serial number as brokers report it.
func formatSerial(c *x509.Certificate) string { return c.SerialNumber.Text(16) }
