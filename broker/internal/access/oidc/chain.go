package oidc

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/golang-jwt/jwt/v5"

	"felix.dev/felix/broker/auth"
)

// Before returns a verifier that handles tokens with a configured issuer and audience, and passes the others to next.
func (v *Verifier) Before(next auth.TokenVerifier) auth.TokenVerifier { return chain{v, next} }

type chain struct {
	oidc *Verifier
	next auth.TokenVerifier
}

// Verify implements auth.TokenVerifier.
func (c chain) Verify(ctx context.Context, tenant, token string) (*auth.Principal, error) {
	issuer, mismatch := c.findIssuer(token, func(t string) bool { return t == tenant })
	if issuer != nil {
		return c.oidc.verify(ctx, issuer, token)
	}
	p, err := c.next.Verify(ctx, tenant, token)
	return p, refineRejection(err, mismatch)
}

// VerifyBearer implements auth.TokenVerifier. The token's audience selects the tenant.
func (c chain) VerifyBearer(ctx context.Context, token string) (*auth.Principal, error) {
	issuer, mismatch := c.findIssuer(token, func(string) bool { return true })
	if issuer != nil {
		return c.oidc.verify(ctx, issuer, token)
	}
	p, err := c.next.VerifyBearer(ctx, token)
	return p, refineRejection(err, mismatch)
}

// findIssuer returns the first issuer that the token's unverified claims match, or else the reason that none does. The
// reason is empty for a malformed token or one that Felix issued.
func (c chain) findIssuer(token string, acceptTenant func(string) bool) (*Issuer, auth.Reason) {
	claims, ok := auth.Peek(token)
	if !ok || claims.Issuer == auth.Issuer {
		return nil, ""
	}
	mismatch := auth.ReasonIssuer
	for i := range c.oidc.cfg.Issuers {
		switch issuer := &c.oidc.cfg.Issuers[i]; {
		case issuer.Issuer != claims.Issuer || !acceptTenant(issuer.Tenant):
		case issuer.hasAudience(unverifiedClaims(token)):
			return issuer, ""
		default:
			mismatch = auth.ReasonAudience
		}
	}
	return nil, mismatch
}

// trimLineEnd removes the line ending of a token that a client read from a file. The jwt package would reject it.
func trimLineEnd(token string) string { return strings.TrimRight(token, "\r\n") }

func unverifiedClaims(token string) map[string]any {
	claims := jwt.MapClaims{}
	_, _, _ = jwt.NewParser(jwt.WithJSONNumber()).ParseUnverified(trimLineEnd(token), claims) // full verification rejects a malformed token
	return claims
}

// refineRejection replaces err with the more specific reason in mismatch, if err shows only that the next verifier did
// not recognize the token. A forged token of a configured issuer gets no hint, so no other forged token of a foreign
// issuer may get one: the difference would show a stranger which tenants, issuers and audiences exist.
func refineRejection(err error, mismatch auth.Reason) error {
	e, ok := errors.AsType[*auth.Error](err)
	switch {
	case !ok || mismatch == "":
	case slices.Contains([]auth.Reason{auth.ReasonUnknownTenant, auth.ReasonAlgorithm, auth.ReasonSignature}, e.Reason):
		return &auth.Error{Reason: mismatch}
	case e.Reason == auth.ReasonMalformed:
		return &auth.Error{Reason: e.Reason, Err: e.Err}
	}
	return err
}
