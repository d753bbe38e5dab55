package oidc

import (
	"fmt"
	"regexp"
	"strings"

	"felix.dev/felix/broker/auth"
)

// placeholder matches ${CLAIM}.
var placeholder = regexp.MustCompile(`\$\{[^{}]+\}`)

// cutKey splits a permission on record keys before its key. For any other permission, key is empty.
func cutKey(permission string) (head, key string) {
	_, resource, _ := strings.Cut(permission, ":")
	if parts := strings.SplitN(resource, "/", 4); len(parts) == 4 && strings.HasPrefix(resource, auth.KeyResourcePrefix) {
		key = parts[3]
	}
	return strings.TrimSuffix(permission, key), key
}

// expand replaces the placeholders in a permission's record key with claims, which it escapes so that they are never
// patterns. It returns false unless each of those claims has exactly one value, and that value is not empty.
func expand(permission string, claims map[string]any) (expanded string, ok bool) {
	head, key := cutKey(permission)
	ok = true
	key = placeholder.ReplaceAllStringFunc(key, func(match string) string {
		values := claimValues(claims, match[2:len(match)-1])
		if len(values) != 1 || values[0] == "" {
			ok = false
			return ""
		}
		return auth.EscapeKey(values[0])
	})
	return head + key, ok
}

// checkRulePermission validates a permission that may contain placeholders.
func checkRulePermission(permission string) error {
	head, key := cutKey(permission)
	sample := head + placeholder.ReplaceAllLiteralString(key, "x")
	if key != "" && strings.Contains(sample, "${") {
		return fmt.Errorf("permission %q: a placeholder must have the form ${CLAIM} and be in the key", permission)
	}
	return auth.CheckPermission(sample)
}
