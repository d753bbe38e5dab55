package pki

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"time"
)

const (
	// caFor is how long a CA is valid at least, caLeaves how many times as long as what it signs.
	caFor    = 10 * 365 * 24 * time.Hour
	caLeaves = 10
	// clockSkew is by how much the clocks of two machines may differ for a certificate that was made just now.
	clockSkew = time.Hour
	// caSkew is the same for a CA, which is not replaced because a clock has gone back a little.
	caSkew = 24 * time.Hour
)

// authority is a CA. The key of one that is only trusted is nil.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// newAuthority makes a CA that lasts for many leaves of the given duration.
func newAuthority(now time.Time, leaf time.Duration) (*authority, error) {
	key, err := newKey()
	if err != nil {
		return nil, fmt.Errorf("create CA: %w", err)
	}
	number, err := newSerial()
	if err != nil {
		return nil, fmt.Errorf("create CA: %w", err)
	}
	template := &x509.Certificate{
		SerialNumber: number,
		// The name holds the serial number: two CAs of one name could not be told apart by those who verify.
		Subject:               pkix.Name{CommonName: "felix CA " + number.Text(16)},
		NotBefore:             now.Add(-caSkew),
		NotAfter:              now.Add(max(caFor, caLeaves*leaf)),
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create CA: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("create CA: %w", err)
	}
	return &authority{cert: cert, key: key}, nil
}

// signs says that a certificate is of this CA.
func (a *authority) signs(cert *x509.Certificate) bool {
	return a != nil && cert.CheckSignatureFrom(a.cert) == nil
}

// renewAt is when the next CA has to be begun, so that no leaf ever ends with its CA.
func (a *authority) renewAt() time.Time {
	return a.cert.NotAfter.Add(-a.cert.NotAfter.Sub(a.cert.NotBefore) / 5)
}

// useless says that nobody accepts it: it has ended, or was made while the clock was ahead and has not begun.
func (a *authority) useless(now time.Time) bool {
	return !now.Before(a.cert.NotAfter) || now.Before(a.cert.NotBefore)
}
