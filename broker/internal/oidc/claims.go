package oidc

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"felix.dev/felix/broker/auth"
)

// claimValues returns a claim's value, or the elements of an array, as text. Dots in the name select nested objects
// unless they are part of a key, as in "kubernetes.io.namespace".
func claimValues(claims map[string]any, name string) []string {
	if v, ok := claims[name]; ok {
		if name == "scope" || name == "scp" { // RFC 6749 separates scopes with spaces
			return strings.Fields(strings.Join(texts(v), " "))
		}
		return texts(v)
	}
	for i := strings.LastIndexByte(name, '.'); i >= 0; i = strings.LastIndexByte(name[:i], '.') {
		if nested, ok := claims[name[:i]].(map[string]any); ok {
			return claimValues(nested, name[i+1:])
		}
	}
	return nil
}

func texts(v any) (out []string) {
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
	groups := claimValues(claims, cmp.Or(c.GroupsClaim, "groups"))
	for _, r := range c.Rules {
		matches := r.Group == "" || slices.Contains(groups, r.Group)
		for name, want := range r.Claims {
			matches = matches && slices.Contains(claimValues(claims, name), want)
		}
		if matches {
			granted = append(granted, r.Permissions...)
		}
	}
	return granted
}
