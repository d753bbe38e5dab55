package oidc

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"felix.dev/felix/broker/auth"
)

// claim returns a claim's value, or nil. Dots in the name select nested objects unless they are part of a key, as in
// "kubernetes.io.namespace", which selects "namespace" in the object "kubernetes.io".
func claim(claims map[string]any, name string) any {
	if v, ok := claims[name]; ok {
		if name != "scope" && name != "scp" {
			return v
		}
		var scopes []any // RFC 6749 separates scopes with spaces
		for scope := range strings.FieldsSeq(strings.Join(asStrings(v), " ")) {
			scopes = append(scopes, scope)
		}
		return scopes
	}
	for i := strings.LastIndexByte(name, '.'); i >= 0; i = strings.LastIndexByte(name[:i], '.') {
		if nested, ok := claims[name[:i]].(map[string]any); ok {
			return claim(nested, name[i+1:])
		}
	}
	return nil
}

// claimValues returns a claim's value, or the elements of an array, as text.
func claimValues(claims map[string]any, name string) []string { return asStrings(claim(claims, name)) }

// groupsOf is like claimValues, but also accepts an object with a key for each group. A key counts if its value is true
// or a non-empty object or array, so that {"admin": false} grants nothing.
func groupsOf(claims map[string]any, name string) (groups []string) {
	value := claim(claims, name)
	object, ok := value.(map[string]any)
	if !ok {
		return asStrings(value)
	}
	for group, v := range object {
		enabled, _ := v.(bool)
		members, _ := v.(map[string]any)
		elements, _ := v.([]any)
		if enabled || len(members) > 0 || len(elements) > 0 {
			groups = append(groups, group)
		}
	}
	return groups
}

func asStrings(v any) (out []string) {
	list, ok := v.([]any)
	if !ok {
		list = []any{v}
	}
	for _, element := range list {
		switch element.(type) {
		case string, bool, json.Number:
			out = append(out, fmt.Sprint(element))
		}
	}
	return out
}

func (c *Issuer) hasAudience(claims map[string]any) bool {
	return slices.ContainsFunc(claimValues(claims, cmp.Or(c.AudienceClaim, "aud")), func(a string) bool { return slices.Contains(c.Audiences, a) })
}

func (c *Issuer) subject(claims map[string]any) (string, error) {
	name := cmp.Or(c.SubjectClaim, "sub")
	values := claimValues(claims, name)
	if len(values) != 1 || values[0] == "" {
		return "", fmt.Errorf("the claim %q must have one value", name)
	}
	return values[0], nil
}

func (c *Issuer) permissions(claims map[string]any) (granted []string) {
	if c.PermissionsClaim != "" {
		granted = slices.DeleteFunc(claimValues(claims, c.PermissionsClaim), func(p string) bool { return auth.CheckPermission(p) != nil })
	}
	groups := groupsOf(claims, cmp.Or(c.GroupsClaim, "groups"))
	for _, r := range c.Rules {
		matches := r.Group == "" || slices.Contains(groups, r.Group)
		for name, want := range r.Claims {
			matches = matches && slices.Contains(claimValues(claims, name), want)
		}
		if !matches {
			continue
		}
		for _, p := range r.Permissions {
			if p, ok := expand(p, claims); ok {
				granted = append(granted, p)
			}
		}
	}
	return granted
}
