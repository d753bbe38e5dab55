package auth

import (
	"crypto/ed25519"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

const hintNoJWT = "the token is not a JWT; send only its three parts, without quotes or spaces"

// explain returns the Error.Hint for a token that was rejected for a tenant. The tenant's keys are tried again only if
// the rejection did not already show that they do not match.
//
// Until the signature is verified, the hint depends only on what the client sent. A stranger therefore learns neither
// which tenants exist nor what a broker expects. The claims are decoded without their types, because a claim of the
// wrong type fails the verification before it reaches the signature.
func (v *Verifier) explain(tenant, token string, reason Reason) string {
	claims := jwt.MapClaims{}
	parsed, _, err := v.parser.ParseUnverified(token, claims)
	if err != nil {
		return hintNoJWT
	}
	claimed, _ := claims["tid"].(string)
	signedForTenant := reason != ReasonSignature && v.signedFor(tenant, parsed)
	authentic := signedForTenant || claimed != tenant && v.signedFor(claimed, parsed)
	if !authentic {
		return fmt.Sprintf("the token is not signed with a key that the broker trusts for tenant %.128q", tenant)
	}
	if claimed != tenant {
		return fmt.Sprintf("the token's tid claim is %.128q, but the client connects to tenant %.128q", claimed, tenant)
	}
	if hint := explainTypes(claims); hint != "" {
		return hint
	}
	return v.explainValues(claims)
}

// signedFor reports whether one of a tenant's keys has signed the token.
func (v *Verifier) signedFor(tenant string, t *jwt.Token) bool {
	set, err := v.cfg.Keys.KeySet(tenant)
	if err != nil || t.Method != jwt.SigningMethodEdDSA {
		return false
	}
	dot := strings.LastIndexByte(t.Raw, '.')
	signature, err := v.parser.DecodeSegment(t.Raw[dot+1:])
	kid, _ := t.Header["kid"].(string)
	return err == nil && slices.ContainsFunc(set.candidates(kid), func(key ed25519.PublicKey) bool {
		return ed25519.Verify(key, []byte(t.Raw[:dot]), signature)
	})
}

// explainTypes describes the first claim that is missing or has the wrong type or unit, or returns "" if there is none.
func explainTypes(claims jwt.MapClaims) string {
	if subject, _ := claims["sub"].(string); subject == "" {
		return "the token's sub claim must be a string that is not empty; convert a numeric user ID to a string"
	}
	if _, isText := claims["jti"].(string); !isText && claims["jti"] != nil {
		return "the token's jti claim must be a string"
	}
	if claims["exp"] == nil {
		return "the token has no exp claim, which is required"
	}
	for _, name := range []string{"exp", "nbf", "iat"} {
		seconds, isNumber := claims[name].(float64)
		switch {
		case claims[name] == nil:
		case !isNumber || seconds < 0:
			return "the token's " + name + " claim must be a number of seconds since 1970"
		case seconds > maxUnixSeconds && name != "iat": // such an iat only counts as missing
			return "the token's " + name + " claim is after the year 9999; it must be in seconds, not milliseconds"
		}
	}
	permissions, isList := claims["perms"].([]any)
	isNotText := func(p any) bool { _, ok := p.(string); return !ok }
	if !isList && claims["perms"] != nil || slices.ContainsFunc(permissions, isNotText) {
		return "the token's perms claim must be an array of strings"
	}
	return ""
}

// explainValues describes the first claim whose value is not accepted, or returns "" if there is none.
func (v *Verifier) explainValues(claims jwt.MapClaims) string {
	if claims["iss"] != Issuer {
		return fmt.Sprintf("the token's iss claim must be %q", Issuer)
	}
	audiences, _ := claims.GetAudience() // empty if the claim has another type
	if !slices.ContainsFunc(audiences, func(a string) bool { return slices.Contains(v.cfg.Audiences, a) }) {
		return fmt.Sprintf("the token's aud claim must be %q", v.cfg.Audiences[0])
	}
	now := v.cfg.Now()
	clock := ", and the broker's time is " + now.UTC().Format(time.RFC3339)
	if expires, _ := claims.GetExpirationTime(); expires != nil && expires.Before(now) {
		return "the token expired at " + expires.UTC().Format(time.RFC3339) + clock
	}
	if start, _ := claims.GetNotBefore(); start != nil && start.After(now) {
		return "the token is not valid before " + start.UTC().Format(time.RFC3339) + clock
	}
	return ""
}
