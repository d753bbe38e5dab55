package oidc

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/oidctest"
)

func TestAudienceClaimAcceptsClientID(t *testing.T) {
	k := oidctest.NewKey(t, "1", "EdDSA")
	idp := oidctest.Start(t, k)
	issuer := entry(idp.URL)
	issuer.AudienceClaim, issuer.CA = "client_id", idp.CA
	verifier := New(Config{Issuers: []Issuer{issuer}, MinInterval: time.Millisecond, Log: slog.New(slog.DiscardHandler)})
	defer verifier.Close()
	signed, err := auth.NewVerifier(auth.Config{Keys: auth.StaticKeys{}})
	testkit.Must(t, err)
	v := verifier.Before(signed)

	token := idp.Token(k, map[string]any{"aud": nil, "client_id": "felix"})
	_, err = v.Verify(t.Context(), "shop", token)
	testkit.Must(t, err)
	_, err = v.VerifyBearer(t.Context(), token)
	testkit.Must(t, err)
	for name, claims := range map[string]map[string]any{
		"other client": {"aud": nil, "client_id": "other"}, "only aud": nil, "neither": {"aud": nil},
		"object": {"aud": nil, "client_id": map[string]any{"felix": true}},
	} {
		_, err := v.Verify(t.Context(), "shop", idp.Token(k, claims))
		if e, ok := errors.AsType[*auth.Error](err); !ok || e.Reason != auth.ReasonAudience {
			t.Errorf("%s: got %v, want a wrong audience", name, err)
		}
	}
}

func TestObjectKeysMatchRules(t *testing.T) {
	const roles = "urn:zitadel:iam:org:project:roles"
	claims := map[string]any{roles: map[string]any{
		"till": map[string]any{"2019": "shop.example.com"}, "flag": true,
		"off": false, "null": nil, "no": "no", "zero": json.Number("0"), "revoked": map[string]any{},
	}}
	for want, rules := range map[bool][]Rule{
		true:  {{Group: "till"}, {Group: "flag"}, {Claims: map[string]string{roles + ".till.2019": "shop.example.com"}}},
		false: {{Group: "admin"}, {Group: "2019"}, {Group: "off"}, {Group: "null"}, {Group: "no"}, {Group: "zero"}, {Group: "revoked"}},
	} {
		for _, r := range rules {
			r.Permissions = []string{"stream.publish:*"}
			c := Issuer{GroupsClaim: roles, Rules: []Rule{r}}
			if got := c.permissions(claims); (len(got) > 0) != want {
				t.Errorf("%+v grants %q", r, got)
			}
		}
	}
}

// jwk returns k's public JWK with some members replaced.
func jwk(t *testing.T, k oidctest.Key, overrides map[string]any) (members map[string]any) {
	t.Helper()
	text, err := json.Marshal(jose.JSONWebKey{Key: k.Private.Public(), KeyID: k.ID})
	testkit.Must(t, errors.Join(err, json.Unmarshal(text, &members)))
	maps.Copy(members, overrides)
	return members
}

// fetchRepeatedly serves a JWK set until a verifier has fetched it three times. It returns the verifier's state and log.
func fetchRepeatedly(t *testing.T, keys ...map[string]any) (*keyState, string) {
	t.Helper()
	var fetches atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fetches.Add(1)
		_ = json.NewEncoder(w).Encode(map[string]any{"keys": keys})
	}))
	defer server.Close()
	var log strings.Builder
	issuer := Issuer{JWKSURL: server.URL}
	v := New(Config{Issuers: []Issuer{issuer}, Interval: time.Millisecond, MinInterval: time.Millisecond, Log: slog.New(slog.NewTextHandler(&log, nil))})
	testkit.Eventually(t, "three fetches", func() bool { return fetches.Load() > 3 })
	v.Close()
	return v.sets[issuer.endpoint()].state.Load(), log.String()
}

func TestKeysWithIrregularMembersAreUsed(t *testing.T) {
	k := oidctest.NewKey(t, "1", "RS256")
	modulus, _ := jwk(t, k, nil)["n"].(string)
	for name, overrides := range map[string]map[string]any{
		"hexadecimal x5t": {"x5t": strings.Repeat("a9", 20)},
		"padded x5t":      {"x5t": strings.Repeat("A", 27) + "="},
		"short x5t#S256":  {"x5t#S256": "AAAA"},
		"invalid x5c":     {"x5c": []string{"not a certificate"}},
		"padded modulus":  {"n": strings.NewReplacer("-", "+", "_", "/").Replace(modulus) + "=="},
	} {
		state, _ := fetchRepeatedly(t, jwk(t, k, overrides))
		want, _ := fetchRepeatedly(t, jwk(t, k, nil))
		if len(state.keys) != 1 || state.keys[0].thumbprint != want.keys[0].thumbprint {
			t.Errorf("%s: %d keys, %v", name, len(state.keys), state.err)
		}
	}
}

func TestSkippedKeysAreLoggedOnceWithReason(t *testing.T) {
	k := oidctest.NewKey(t, "good", "ES256")
	skipped := map[string]map[string]any{
		"not for signatures": jwk(t, k, map[string]any{"kid": "a", "use": "enc"}),
		"ECDH-ES":            jwk(t, k, map[string]any{"kid": "b", "alg": "ECDH-ES"}),
		"at least 2048":      {"kid": "c", "kty": "RSA", "n": strings.Repeat("_", 172), "e": "AQAB"},
		"not a public key":   {"kid": "d", "kty": "oct", "k": "c2VjcmV0"},
		"unsupported":        {"kid": "e", "kty": "unknown"},
	}
	for reason, bad := range skipped {
		state, log := fetchRepeatedly(t, bad, jwk(t, k, nil))
		if len(state.keys) != 1 || strings.Count(log, "\n") != 1 || !strings.Contains(log, reason) || !strings.Contains(log, fmt.Sprint("kid=", bad["kid"])) {
			t.Errorf("%s: %d keys, log %q", reason, len(state.keys), log)
		}
		if state, _ = fetchRepeatedly(t, bad); state.err == nil || !strings.Contains(state.err.Error(), reason) {
			t.Errorf("%s: the only key is skipped with the error %v", reason, state.err)
		}
	}
}
