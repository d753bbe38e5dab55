package fleettest

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"sync"

	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/internal/base/certs"
)

// Identity returns credentials that pass Target.Validate but that no real broker accepts. They are generated once per
// process.
var Identity = sync.OnceValues(newIdentity)

func newIdentity() (fleet.Identity, error) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "fleettest"}, NotBefore: fixedTime, NotAfter: fixedTime.AddDate(100, 0, 0),
		IsCA: true, BasicConstraintsValid: true,
	}
	pair, err := certs.Issue(template, nil, nil)
	if err != nil {
		return fleet.Identity{}, err
	}
	return fleet.Identity{CA: pair.CertPEM, Certificate: pair.CertPEM, Key: pair.KeyPEM}, nil
}
