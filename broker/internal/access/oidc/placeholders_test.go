package oidc

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/broker/auth"
)

const keyOfFeed = "stream.publish:key:t/ns/feed/"

func TestClaimsExpandAsText(t *testing.T) {
	claims := map[string]any{"sub": "a*/${org}", "org": "x", "empty": "", "two": []any{"a", "b"}, "https://example.com/id": "7"}
	for permission, want := range map[string]string{
		keyOfFeed + "${sub}":                    keyOfFeed + "a%2A%2F%24%7Borg%7D",
		keyOfFeed + "${org}/${org}/*":           keyOfFeed + "x/x/*",
		keyOfFeed + "${https://example.com/id}": keyOfFeed + "7",
		keyOfFeed + "${missing}*":               "",
		keyOfFeed + "${empty}*":                 "",
		keyOfFeed + "${two}":                    "",
		"cache.read:cache:t/ns/c/${org}":        "cache.read:cache:t/ns/c/${org}",
	} {
		if got, ok := expand(permission, claims); ok != (want != "") || ok && got != want {
			t.Errorf("%s: got %q, %v, want %q", permission, got, ok, want)
		}
		if err := checkRulePermission(permission); err != nil {
			t.Error(err)
		}
	}
}

func TestMalformedPlaceholdersAreRejected(t *testing.T) {
	for _, p := range []string{keyOfFeed + "${sub", keyOfFeed + "${}", keyOfFeed + "%${sub}", keyOfFeed + "%2${sub}", "stream.publish:key:t/ns/${sub}/k"} {
		if checkRulePermission(p) == nil {
			t.Errorf("%s is accepted", p)
		}
	}
}

// A claim's value is text: an accepted rule grants the same keys as a rule that spells out each byte of the value.
func FuzzPlaceholders(f *testing.F) {
	for _, value := range []string{"ann", "*", "a/../b*", "${sub}", "%2A", "2A", "a b+c,d:e", "\xff\x00"} {
		f.Add("", "", value)
		f.Add("users/", "/*", value)
	}
	f.Add("%2", "", "A")
	f.Add("$", "{sub}*", "$")
	f.Fuzz(func(t *testing.T, before, after, value string) {
		rule := keyOfFeed + before + "${sub}" + after
		if checkRulePermission(rule) != nil || placeholder.MatchString(before) || placeholder.MatchString(after) {
			return
		}
		permission, ok := expand(rule, map[string]any{"sub": value})
		if ok != (value != "") {
			t.Fatalf("%q with %q: got %q, %v", rule, value, permission, ok)
		}
		if !ok {
			return
		}
		var spelled strings.Builder
		for _, b := range []byte(value) {
			fmt.Fprintf(&spelled, "%%%02X", b)
		}
		granted := func(permission string) auth.RecordKeys {
			p := auth.NewPrincipal("user", "t", []string{permission})
			return p.GrantedKeys(auth.StreamPublish, auth.Stream{Tenant: "t", Namespace: "ns", Name: "feed"})
		}
		if got, want := granted(permission), granted(keyOfFeed+before+spelled.String()+after); len(got) != 1 || !slices.Equal(got, want) {
			t.Errorf("%q with %q: %q grants %v, want %v", rule, value, permission, got, want)
		}
	})
}
