package auth

import "time"

// Principal is who a verified token speaks for. It is immutable; copies of the
// pointer are shared between sessions that came with the same token.
type Principal struct {
	// Subject is the token's sub, never empty.
	Subject string
	// Tenant is the token's tid, never empty. Whoever uses a Principal checks
	// that a request is for this tenant before asking Allows: a grant whose
	// resource is "*" reaches no further than its own tenant.
	Tenant string
	// Expires is the token's exp. See Ended for when access ends.
	Expires time.Time

	lifetime *Lifetime // nil if access never ends
	grants   grants
	judge    Judge  // nil: grants are all that it may do
	home     string // with a judge: the tenant that it belongs to
}

// NewPrincipal builds a principal that came by another way than a token, such as a
// test. Permissions that are not understood grant nothing.
func NewPrincipal(subject, tenant string, permissions []string) *Principal {
	return &Principal{Subject: subject, Tenant: tenant, grants: compile(permissions)}
}

// Allows reports whether the principal may do action on resource, as granted
// or as implied by another grant. A nil principal may do nothing.
func (p *Principal) Allows(action Action, resource string) bool {
	return p != nil && p.grants.allows(action, resource)
}

// GrantsOnly reports whether the principal's token lists no other action. It does not consult a Judge.
func (p *Principal) GrantsOnly(action Action) bool {
	for granted := range p.grants {
		if granted != action {
			return false
		}
	}
	return true
}

// AllowsStream is Allows for a stream, with the check of the tenant in front. For a cache action, it
// decides for the whole cache of that name.
func (p *Principal) AllowsStream(action Action, tenant, namespace, stream string) bool {
	if p == nil || p.Tenant != tenant {
		return false
	}
	if action.OnCache() {
		return p.grants.allowsKey(action, CacheResource(tenant, namespace, stream), "", true)
	}
	return p.grants.allows(action, StreamResource(tenant, namespace, stream))
}
