package oidc

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"felix.dev/felix/internal/transport/network"
)

// Issuer is an OpenID Connect issuer that one tenant trusts.
type Issuer struct {
	// Tenant is the tenant that tokens are valid for. Required.
	Tenant string `json:"tenant,omitempty"`
	// Issuer is the exact value of the iss claim, an HTTPS URL. Required.
	Issuer string `json:"issuer,omitempty"`
	// Audiences lists the accepted values of the audience claim. Required.
	Audiences []string `json:"audiences,omitempty"`
	// JWKSURL is the URL of the issuer's keys. If unset, it is read from the issuer's OpenID discovery document.
	JWKSURL string `json:"jwks_url,omitempty"`
	// CA contains the PEM certificates that verify the issuer's TLS certificate. CAFile reads them from a file instead.
	// If neither is set, the system roots are used.
	CA     string `json:"ca,omitempty"`
	CAFile string `json:"ca_file,omitempty"`
	// SubjectClaim names the claim that identifies the client. Defaults to sub.
	SubjectClaim string `json:"subject_claim,omitempty"`
	// GroupsClaim names the claim that Rule.Group is matched against: a list, or an object with a key for each
	// group. Defaults to groups.
	GroupsClaim string `json:"groups_claim,omitempty"`
	// PermissionsClaim names a claim that lists Felix permissions. If unset, only Rules grant permissions.
	PermissionsClaim string `json:"permissions_claim,omitempty"`
	// Rules grant permissions. A token has the permissions of every rule that it matches.
	Rules []Rule `json:"rules,omitempty"`
	// AudienceClaim names the claim that Audiences is matched against, such as client_id. Defaults to aud.
	AudienceClaim string `json:"audience_claim,omitempty"`
}

// Rule grants permissions to tokens that meet all of its conditions. A rule without conditions matches every token.
type Rule struct {
	// Group, if set, must appear in the token's groups claim.
	Group string `json:"group,omitempty"`
	// Claims maps claim names to values that the claims must equal or contain.
	Claims map[string]string `json:"claims,omitempty"`
	// EveryToken states that the rule is meant to have no condition. The defaults of 0.6 require it of such a rule.
	EveryToken bool `json:"every_token,omitempty"`
	// Permissions have the form action:resource. Required.
	Permissions []string `json:"permissions,omitempty"`
}

// Validate returns all configuration errors, joined.
func Validate(issuers []Issuer) error {
	var errs []error
	for i := range issuers {
		c := &issuers[i]
		for _, err := range append(c.problems(), c.checkConflict(issuers[:i])) {
			if err != nil {
				errs = append(errs, fmt.Errorf("auth.oidc[%d]: %w", i, err))
			}
		}
	}
	return errors.Join(errs...)
}

func (c *Issuer) problems() []error {
	errs := []error{checkURL("issuer", c.Issuer)}
	fail := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.JWKSURL != "" {
		errs = append(errs, checkURL("jwks_url", c.JWKSURL))
	}
	if c.Tenant == "" {
		fail("tenant is required")
	}
	if len(c.Audiences) == 0 || slices.Contains(c.Audiences, "") {
		fail("audiences is required and cannot contain an empty value")
	}
	if c.CA != "" && c.CAFile != "" {
		fail("ca and ca_file are mutually exclusive")
	}
	if len(c.Rules) == 0 && c.PermissionsClaim == "" {
		fail("rules or permissions_claim is required")
	}
	for i, r := range c.Rules {
		if len(r.Permissions) == 0 {
			fail("rules[%d]: permissions is required", i)
		}
		if r.EveryToken && (r.Group != "" || len(r.Claims) > 0) {
			fail("rules[%d]: every_token cannot be combined with group or claims", i)
		}
		for _, p := range r.Permissions {
			if err := checkRulePermission(p); err != nil {
				fail("rules[%d]: %w; for example, stream.publish:stream:%s/default/*", i, err, cmp.Or(c.Tenant, "TENANT"))
			}
		}
	}
	return errs
}

// checkConflict rejects c if an earlier issuer could match the same token, even in another tenant. Admin API requests
// name no tenant, so the token alone must identify the tenant.
func (c *Issuer) checkConflict(earlier []Issuer) error {
	for i := range earlier {
		switch other := &earlier[i]; {
		case other.Issuer != c.Issuer:
		case other.Tenant == c.Tenant:
			return fmt.Errorf("tenant %q already trusts this issuer: merge the entries", c.Tenant)
		case slices.ContainsFunc(c.Audiences, func(a string) bool { return slices.Contains(other.Audiences, a) }):
			return fmt.Errorf("tenant %q has the same issuer and audience: give each tenant its own audience", other.Tenant)
		}
	}
	return nil
}

// checkURL requires HTTPS, except on loopback.
func checkURL(field, text string) error {
	if u, err := url.Parse(text); err == nil && u.Hostname() != "" {
		if u.Scheme == "https" || u.Scheme == "http" && network.IsLoopback(u.Hostname()) {
			return nil
		}
	}
	return fmt.Errorf("%s %q must be an HTTPS URL, such as https://login.example.com", field, text)
}
