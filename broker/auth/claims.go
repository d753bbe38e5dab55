package auth

import (
	"errors"

	"github.com/golang-jwt/jwt/v5"
)

// tokenClaims is the JWT payload of a token signed with a tenant's key.
type tokenClaims struct {
	jwt.RegisteredClaims

	Tenant      string   `json:"tid"`
	Permissions []string `json:"perms"`
	// Session can have any type, because earlier releases ignore it.
	Session any `json:"sid,omitempty"`

	// wantTenant is the tenant that the tid claim must match. It is not part of the token.
	wantTenant string
}

var (
	errCritHeader     = errors.New("crit header is not supported")
	errTimeRange      = errors.New("exp or nbf is out of range")
	errNoSubject      = errors.New("sub is empty")
	errTenantMismatch = errors.New("tid does not match the requested tenant")
)

// maxUnixSeconds is the end of the year 9999. Later times are rejected to avoid overflow.
const maxUnixSeconds = 253402300799

// Validate implements jwt.ClaimsValidator. The jwt package calls it after verifying the signature.
func (c *tokenClaims) Validate() error {
	for _, t := range []*jwt.NumericDate{c.ExpiresAt, c.NotBefore} {
		if t != nil && (t.Unix() < 0 || t.Unix() > maxUnixSeconds) {
			return errTimeRange
		}
	}
	if c.Subject == "" {
		return errNoSubject
	}
	if c.Tenant != c.wantTenant {
		return errTenantMismatch
	}
	return nil
}
