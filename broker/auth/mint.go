package auth

import (
	"cmp"
	"crypto/ed25519"
	"errors"
	"fmt"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// Values of the iss and aud claims.
const (
	Issuer               = "felix-auth"
	AudienceBroker       = "felix-broker"
	AudienceControlPlane = "felix-controlplane"
)

// Claims specifies the content of a new token.
type Claims struct {
	Subject     string    // the sub claim; required
	Tenant      string    // the tid claim; required
	Audience    string    // the aud claim; defaults to AudienceBroker
	Permissions []string  // the perms claim; each is action:resource, with a known action
	IssuedAt    time.Time // the iat claim; required
	NotBefore   time.Time // the nbf claim; omitted if zero
	Expires     time.Time // the exp claim; required, and must be after IssuedAt
	ID          string    // the jti claim; omitted if empty
	Session     string    // the sid claim, which the tokens of a login session share; omitted if empty
}

// Validate returns all errors in the claims.
func (c Claims) Validate() error {
	var errs []error
	if c.Subject == "" {
		errs = append(errs, errors.New("subject is empty"))
	}
	if c.Tenant == "" {
		errs = append(errs, errors.New("tenant is empty"))
	}
	if c.IssuedAt.IsZero() {
		errs = append(errs, errors.New("issued-at is not set"))
	}
	if !c.Expires.After(c.IssuedAt) {
		errs = append(errs, errors.New("expiry is not after issued-at"))
	}
	for _, p := range c.Permissions {
		if err := CheckPermission(p); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Mint returns a JWT with the given claims, signed with key. It fails if the claims are invalid.
func Mint(key SigningKey, c Claims) (string, error) {
	if err := c.Validate(); err != nil {
		return "", fmt.Errorf("auth: mint token: %w", err)
	}
	if len(key.Private) != ed25519.PrivateKeySize {
		return "", errors.New("auth: mint token: no private key")
	}
	aud := c.Audience
	aud = cmp.Or(aud, AudienceBroker)
	body := struct {
		tokenClaims

		// Encode aud as a string, because earlier releases reject the array that RegisteredClaims would produce.
		Audience string `json:"aud"`
	}{tokenClaims{Tenant: c.Tenant, Permissions: c.Permissions}, aud}
	body.RegisteredClaims = jwt.RegisteredClaims{
		Issuer: Issuer, Subject: c.Subject, ID: c.ID, IssuedAt: jwt.NewNumericDate(c.IssuedAt), ExpiresAt: jwt.NewNumericDate(c.Expires),
	}
	if c.Session != "" {
		body.Session = c.Session
	}
	if !c.NotBefore.IsZero() {
		body.NotBefore = jwt.NewNumericDate(c.NotBefore)
	}
	tok := jwt.NewWithClaims(jwt.SigningMethodEdDSA, &body)
	tok.Header["kid"] = key.ID
	signed, err := tok.SignedString(key.Private)
	if err != nil {
		return "", fmt.Errorf("auth: sign token: %w", err)
	}
	return signed, nil
}
