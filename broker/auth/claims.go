package auth

import (
	"errors"

	"github.com/golang-jwt/jwt/v5"
)

// tokenClaims is the token's body.
type tokenClaims struct {
	jwt.RegisteredClaims

	Tenant      string   `json:"tid"`
	Permissions []string `json:"perms"`

	// wantTenant is not part of the token: the tenant that it is checked for.
	wantTenant string
}

var (
	errCritical    = errors.New("crit header is not supported")
	errTimeRange   = errors.New("exp or nbf is out of range")
	errNoSubject   = errors.New("sub is empty")
	errOtherTenant = errors.New("tid does not match the requested tenant")
)

// maxUnix is the end of the year 9999. Times beyond it are refused rather than
// left to overflow.
const maxUnix = 253402300799

// Validate implements jwt.ClaimsValidator: the checks that the jwt package does
// not have. It runs after the signature was found good.
func (c *tokenClaims) Validate() error {
	for _, t := range []*jwt.NumericDate{c.ExpiresAt, c.NotBefore} {
		if t != nil && (t.Unix() < 0 || t.Unix() > maxUnix) {
			return errTimeRange
		}
	}
	if c.Subject == "" {
		return errNoSubject
	}
	if c.Tenant != c.wantTenant {
		return errOtherTenant
	}
	return nil
}
