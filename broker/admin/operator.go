package admin

import (
	"context"
	"net/http"

	"felix.dev/felix/broker/auth"
)

// OperatorURI is the URI SAN that grants a verified client certificate full access.
const OperatorURI = "felix://operator"

// operatorPrincipal is the Kubernetes operator's principal. It has all permissions and needs no token.
type operatorPrincipal struct{}

// ID implements Principal.
func (operatorPrincipal) ID() string { return OperatorURI }

// Allows always returns true.
func (operatorPrincipal) Allows(context.Context, auth.Action, Name) (bool, error) { return true, nil }

// AllowsCluster always returns true.
func (operatorPrincipal) AllowsCluster(context.Context, bool) (bool, error) { return true, nil }

// hasOperatorCertificate reports whether the request has a verified client certificate with OperatorURI. It returns
// false for cross-origin requests, because a browser presents an installed certificate on behalf of any page.
func hasOperatorCertificate(r *http.Request) bool {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 || isCrossOrigin(r) {
		return false
	}
	for _, u := range r.TLS.VerifiedChains[0][0].URIs {
		if u.String() == OperatorURI {
			return true
		}
	}
	return false
}
