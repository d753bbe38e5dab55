package fleet

import (
	"crypto/tls"
	"testing"

	"felix.dev/felix/internal/testkit"
)

// authority issues the certificates of one broker cluster.
type authority struct {
	*testkit.CA
	t *testing.T
}

func newAuthority(t *testing.T, name string) *authority {
	t.Helper()
	return &authority{CA: testkit.NewCA(t, name), t: t}
}

// operator returns the operator's client identity.
func (a *authority) operator() Identity {
	a.t.Helper()
	cert, key := testkit.EncodePEM(a.t, a.Client("felix://operator"))
	return Identity{CA: a.PEM(), Certificate: cert, Key: key}
}

// server returns the TLS configuration of a broker's admin API.
func (a *authority) server(names ...string) *tls.Config {
	a.t.Helper()
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{a.Server(names...)},
		ClientCAs: a.Pool(), ClientAuth: tls.RequireAndVerifyClientCert,
	}
}
