package auth

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
)

// TokenVerifier verifies tokens. It returns an *Error for a rejected token. An *UndecidedError or a context error means
// that the token could not be checked.
type TokenVerifier interface {
	// Verify verifies a token that a client presents for a tenant.
	Verify(ctx context.Context, tenant, token string) (*Principal, error)
	// VerifyBearer verifies a token that is presented without a tenant.
	VerifyBearer(ctx context.Context, token string) (*Principal, error)
}

// ByIssuer selects a verifier by a token's unverified iss claim. JWTs whose issuer is not [Issuer] go to Others. All
// other tokens, including malformed ones, go to Signed.
type ByIssuer struct {
	Signed *Verifier
	Others TokenVerifier
}

// Verify implements TokenVerifier.
func (b ByIssuer) Verify(ctx context.Context, tenant, token string) (*Principal, error) {
	return b.verifierFor(token).Verify(ctx, tenant, token)
}

// VerifyBearer implements TokenVerifier.
func (b ByIssuer) VerifyBearer(ctx context.Context, token string) (*Principal, error) {
	return b.verifierFor(token).VerifyBearer(ctx, token)
}

func (b ByIssuer) verifierFor(token string) TokenVerifier {
	if claims, ok := Peek(token); ok && claims.Issuer != Issuer {
		return b.Others
	}
	return b.Signed // also handles a token that is not a JWT, and reports why it is invalid
}

// Peeked contains the unverified claims that Peek decodes. Do not use them to grant access.
type Peeked struct {
	Issuer  string   `json:"iss"`
	Expires *float64 `json:"exp"`
	// Audience is left as raw JSON, because RFC 7519 allows a string or a list.
	Audience json.RawMessage `json:"aud"`
}

// Peek decodes the claims of a JWT without verifying them. It returns false if token is not a JWT.
func Peek(token string) (Peeked, bool) {
	var p Peeked
	if len(token) > MaxTokenBytes || strings.Count(token, ".") != 2 {
		return p, false
	}
	_, rest, _ := strings.Cut(token, ".")
	body, _, _ := strings.Cut(rest, ".")
	data, err := base64.RawURLEncoding.DecodeString(body)
	if err != nil || json.Unmarshal(data, &p) != nil {
		return p, false
	}
	return p, true
}

// For reports whether the aud claim includes audience.
func (p Peeked) For(audience string) bool {
	var one string
	if json.Unmarshal(p.Audience, &one) == nil {
		return one == audience
	}
	var list []string
	return json.Unmarshal(p.Audience, &list) == nil && slices.Contains(list, audience)
}
