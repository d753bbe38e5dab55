package oidc

import "testing"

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
