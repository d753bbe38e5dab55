package admin

import (
	"context"
	"net/http"

	"felix.dev/felix/broker/auth"
)

// OperatorURI is the URI SAN that grants a verified client certificate full access.
const OperatorURI = "felix://operator"

// operator may do everything, also before there are any streams, tokens or keys.
type operator struct{}

// ID names the operator in logs.
func (operator) ID() string { return OperatorURI }

// Allows allows it.
func (operator) Allows(context.Context, auth.Action, Name) (bool, error) { return true, nil }

// AllowsCluster allows it.
func (operator) AllowsCluster(context.Context, bool) (bool, error) { return true, nil }

// byCertificate tells whether a request comes from the operator. Only what the handshake
// has verified counts. A browser presents an installed certificate on behalf of any page, so
// cross-origin requests do not count.
func byCertificate(r *http.Request) bool {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 || crossOrigin(r) {
		return false
	}
	for _, u := range r.TLS.VerifiedChains[0][0].URIs {
		if u.String() == OperatorURI {
			return true
		}
	}
	return false
}
