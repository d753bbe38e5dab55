package pki

import (
	"crypto/ecdsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"time"

	"felix.dev/felix/internal/base/certs"
)

const (
	// A CA is valid for caValidity, or for caLeafLifetimes times the validity of a leaf if that is longer.
	caValidity      = 10 * 365 * 24 * time.Hour
	caLeafLifetimes = 10
	// leafBackdate is how far a new leaf's NotBefore lies in the past, so that hosts with slower clocks accept it.
	leafBackdate = time.Hour
	// caBackdate is how far a new CA's NotBefore lies in the past. It exceeds leafBackdate, so that a small backward
	// clock step does not invalidate the CA and force its replacement.
	caBackdate = 24 * time.Hour
)

type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// newAuthority generates a self-signed CA. The leaf parameter is the validity of the certificates that it will sign.
func newAuthority(now time.Time, leaf time.Duration) (*authority, error) {
	number := certs.NewSerial()
	template := &x509.Certificate{
		SerialNumber: number,
		// The name includes the serial number, so that verifiers can distinguish the CAs during a rotation.
		Subject:               pkix.Name{CommonName: "felix CA " + number.Text(16)},
		NotBefore:             now.Add(-caBackdate),
		NotAfter:              now.Add(max(caValidity, caLeafLifetimes*leaf)),
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	pair, err := certs.Issue(template, nil, nil)
	if err != nil {
		return nil, fmt.Errorf("create CA: %w", err)
	}
	return &authority{cert: pair.Cert, key: pair.Key}, nil
}

func (a *authority) hasSigned(cert *x509.Certificate) bool {
	return a != nil && cert.CheckSignatureFrom(a.cert) == nil
}

// renewAt returns when rotation must start: with a fifth of the CA's validity left, which exceeds a leaf's validity.
func (a *authority) renewAt() time.Time {
	return a.cert.NotAfter.Add(-a.cert.NotAfter.Sub(a.cert.NotBefore) / 5)
}

// invalidAt reports whether the CA has expired or is not valid yet, as when it was created while the clock was ahead.
func (a *authority) invalidAt(now time.Time) bool {
	return !now.Before(a.cert.NotAfter) || now.Before(a.cert.NotBefore)
}
