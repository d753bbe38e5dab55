package auth

import "time"

// Principal is an authenticated identity. It is immutable, and sessions with the same token share one instance.
type Principal struct {
	// Subject is the token's sub claim. It is never empty.
	Subject string
	// Tenant is the tid claim of a signed token, or the tenant passed to NewJudged. Before calling Allows, check that
	// the request is for this tenant, because a grant on "*" must not extend to other tenants.
	Tenant string
	// Expires is the token's exp claim. Access can end at a different time, which Ended reports.
	Expires time.Time
	// TokenID and SessionID are the jti and sid claims, by which the token can be revoked. Each is empty if it is missing.
	TokenID, SessionID string

	lifetime   *Lifetime // when the principal's access ends; nil if it never does
	grants     grants
	judge      Judge  // external authorizer; nil if the permissions are in grants
	homeTenant string // the tenant that the principal belongs to; set only with judge
}

// NewPrincipal returns a principal that never expires and has fixed permissions. Invalid permissions are ignored.
func NewPrincipal(subject, tenant string, permissions []string) *Principal {
	return &Principal{Subject: subject, Tenant: tenant, grants: compileGrants(permissions)}
}

// Allows reports whether action is granted on resource, directly or by implication. A nil principal has no grants.
func (p *Principal) Allows(action Action, resource string) bool {
	return p != nil && p.grants.allows(action, resource)
}

// GrantsOnly reports whether the token grants nothing besides the given action. It does not consult a Judge.
func (p *Principal) GrantsOnly(action Action) bool {
	for granted := range p.grants {
		if granted != action {
			return false
		}
	}
	return true
}

// AllowsStream reports whether the stream is in the principal's tenant and action is granted on it. For a cache action,
// stream names a cache, and the grant must cover the whole cache.
func (p *Principal) AllowsStream(action Action, tenant, namespace, stream string) bool {
	if p == nil || p.Tenant != tenant {
		return false
	}
	if action.OnCache() {
		return p.grants.allowsKey(action, CacheResource(tenant, namespace, stream), "", true)
	}
	return p.grants.allows(action, StreamResource(tenant, namespace, stream))
}
