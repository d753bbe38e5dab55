package oidc

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/oidctest"
)

func entry(issuer string) Issuer {
	return Issuer{Tenant: "shop", Issuer: issuer, Audiences: []string{"felix"}, Rules: []Rule{
		{Claims: map[string]string{"sub": "app"}, Permissions: []string{"stream.publish:*"}},
	}}
}

func trust(t *testing.T, idp *oidctest.Issuer, cfg Config) (*Verifier, auth.TokenVerifier) {
	t.Helper()
	cfg.Issuers, cfg.Log = []Issuer{entry(idp.URL)}, slog.New(slog.DiscardHandler)
	cfg.Issuers[0].CA = idp.CA
	v := New(cfg)
	t.Cleanup(v.Close)
	signed, err := auth.NewVerifier(auth.Config{Keys: auth.StaticKeys{}})
	testkit.Must(t, err)
	return v, v.Before(signed)
}

func TestVerify(t *testing.T) {
	rs, es, ed := oidctest.NewKey(t, "rs", "RS256"), oidctest.NewKey(t, "es", "ES256"), oidctest.NewKey(t, "ed", "EdDSA")
	idp := oidctest.Start(t, rs, es, ed)
	now := time.Now()
	_, v := trust(t, idp, Config{MinInterval: time.Millisecond, Now: func() time.Time { return now }})
	with := func(name string, value any) string { return idp.Token(es, map[string]any{name: value}) }
	symmetric := func(method jwt.SigningMethod, key any) string {
		token, err := jwt.NewWithClaims(method, jwt.MapClaims{"iss": idp.URL, "aud": "felix", "sub": "app", "exp": now.Unix()}).SignedString(key)
		testkit.Must(t, err)
		return token
	}
	for name, tc := range map[string]struct {
		token string
		want  auth.Reason
	}{
		"RS256":                {idp.Token(rs, nil), ""},
		"ES256":                {idp.Token(es, nil), ""},
		"EdDSA":                {idp.Token(ed, nil), ""},
		"trailing newline":     {idp.Token(rs, nil) + "\r\n", ""},
		"no kid":               {idp.Token(oidctest.Key{Algorithm: "ES256", Private: es.Private}, nil), ""},
		"string audience":      {with("aud", "felix"), ""},
		"within the tolerance": {with("exp", float64(now.Unix())-58.5), ""},
		"expired":              {with("exp", now.Unix()-60), auth.ReasonExpired},
		"no expiry":            {with("exp", nil), auth.ReasonMalformed},
		"not yet valid":        {with("nbf", now.Unix()+120), auth.ReasonNotYetValid},
		"other audience":       {with("aud", "account"), auth.ReasonAudience},
		"other issuer":         {with("iss", idp.URL+"/"), auth.ReasonIssuer},
		"no subject":           {with("sub", nil), auth.ReasonSubject},
		"no matching rule":     {with("sub", "other"), auth.ReasonSubject},
		"unpublished key":      {idp.Token(oidctest.NewKey(t, "es", "ES256"), nil), auth.ReasonSignature},
		"HS256":                {symmetric(jwt.SigningMethodHS256, []byte("secret")), auth.ReasonAlgorithm},
		"unsigned":             {symmetric(jwt.SigningMethodNone, jwt.UnsafeAllowNoneSignatureType), auth.ReasonAlgorithm},
	} {
		check := func(p *auth.Principal, err error) {
			if e, ok := errors.AsType[*auth.Error](err); ok && e.Reason == tc.want {
				return
			}
			if tc.want != "" || !p.AllowsStream(auth.StreamPublish, "shop", "n", "s") || p.AllowsStream(auth.StreamPublish, "bank", "n", "s") {
				t.Errorf("%s: got %+v, %v, want reason %q", name, p, err, tc.want)
			}
		}
		check(v.Verify(t.Context(), "shop", tc.token))
		check(v.VerifyBearer(t.Context(), tc.token))
		for _, tenant := range []string{"bank", ""} {
			if _, err := v.Verify(t.Context(), tenant, tc.token); err == nil {
				t.Errorf("%s: accepted for tenant %q", name, tenant)
			}
		}
	}
}

func TestHintsDoNotRevealTenantsOrIssuers(t *testing.T) {
	idp := oidctest.Start(t, oidctest.NewKey(t, "1", "ES256"))
	verifier, _ := trust(t, idp, Config{MinInterval: time.Millisecond})
	key, err := auth.GenerateKey(nil)
	testkit.Must(t, err)
	set, err := auth.NewKeySet(key.Public())
	testkit.Must(t, err)
	signed, err := auth.NewVerifier(auth.Config{Keys: auth.StaticKeys{"shop": set}})
	testkit.Must(t, err)
	untrusted := oidctest.NewKey(t, "2", "ES256")
	for _, tenant := range []string{"shop", "unknown"} {
		for _, issuer := range []string{idp.URL, idp.URL + "/other"} {
			_, err := verifier.Before(signed).Verify(t.Context(), tenant, idp.Token(untrusted, map[string]any{"iss": issuer, "sub": 42}))
			if e, ok := errors.AsType[*auth.Error](err); !ok || e.Hint != "" {
				t.Errorf("an untrusted token of %s for tenant %s: got %#v, want a rejection without a hint", issuer, tenant, err)
			}
		}
	}
}

func TestKeyRotationAndOutage(t *testing.T) {
	first, second := oidctest.NewKey(t, "1", "ES256"), oidctest.NewKey(t, "2", "ES256")
	idp := oidctest.Start(t, first)
	idp.Down.Store(true)
	verifier, v := trust(t, idp, Config{MinInterval: time.Millisecond})
	verify := func(k oidctest.Key, decided bool) *auth.Principal {
		t.Helper()
		p, err := v.Verify(t.Context(), "shop", idp.Token(k, nil))
		if decided && err != nil || !decided && (auth.AsUndecided(err) == nil || len(verifier.Problems()) != 1) {
			t.Fatalf("key %s: %v, problems %q", k.ID, err, verifier.Problems())
		}
		return p
	}
	verify(first, false)
	idp.Down.Store(false)
	verify(first, true)
	idp.Down.Store(true)
	verify(second, false)
	p := verify(first, true)
	if p.Ended() != "" {
		t.Error("an outage ended a principal")
	}
	idp.Publish(second)
	idp.Down.Store(false)
	verify(second, true)
	if p.Ended() != auth.ReasonSignature || verifier.Problems() != nil {
		t.Errorf("after rotation: ended %q, problems %q", p.Ended(), verifier.Problems())
	}
}

func TestPeriodicFetchFindsRemovedKey(t *testing.T) {
	k := oidctest.NewKey(t, "1", "EdDSA")
	idp := oidctest.Start(t, k)
	_, v := trust(t, idp, Config{MinInterval: time.Millisecond, Interval: 10 * time.Millisecond})
	p, err := v.Verify(t.Context(), "shop", idp.Token(k, nil))
	testkit.Must(t, err)
	testkit.Eventually(t, "periodic fetches", func() bool { return idp.Fetches.Load() > 3 })
	idp.Publish(oidctest.NewKey(t, "1", "EdDSA"))
	testkit.Eventually(t, "the principal's end", func() bool { return p.Ended() == auth.ReasonSignature })
}

func TestSetWithoutKeysEndsAccess(t *testing.T) {
	k := oidctest.NewKey(t, "1", "EdDSA")
	idp := oidctest.Start(t, k)
	verifier, v := trust(t, idp, Config{MinInterval: time.Millisecond, Interval: 10 * time.Millisecond})
	token := idp.Token(k, nil)
	p, err := v.Verify(t.Context(), "shop", token)
	testkit.Must(t, err)
	idp.Publish()
	testkit.Eventually(t, "the reported problem", func() bool { return len(verifier.Problems()) == 1 })
	if got := p.Ended(); got != auth.ReasonSignature {
		t.Errorf("Ended after the last key's removal: got %q, want %q", got, auth.ReasonSignature)
	}
	if _, err := v.Verify(t.Context(), "shop", token); !errors.Is(err, errNoKeys) {
		t.Errorf("Verify after the last key's removal: got %v, want %v", err, errNoKeys)
	}
	idp.Publish(k)
	testkit.Eventually(t, "the key's return", func() bool { return verifier.Problems() == nil })
	_, err = v.Verify(t.Context(), "shop", token)
	testkit.Must(t, err)
}

func TestUnknownKeysDoNotFloodIssuer(t *testing.T) {
	idp := oidctest.Start(t, oidctest.NewKey(t, "1", "EdDSA"))
	verifier, v := trust(t, idp, Config{MinInterval: time.Hour})
	testkit.Eventually(t, "keys", func() bool { return verifier.Problems() == nil })
	for range 10 {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		_, err := v.Verify(ctx, "shop", idp.Token(oidctest.NewKey(t, "2", "EdDSA"), nil))
		cancel()
		if err == nil || idp.Fetches.Load() != 1 {
			t.Fatalf("%v after %d fetches", err, idp.Fetches.Load())
		}
	}
}

func TestFetchErrors(t *testing.T) {
	idp := oidctest.Start(t)
	large := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, maxDocumentBytes+1)) }))
	defer large.Close()
	downgrade := httptest.NewTLSServer(http.RedirectHandler(large.URL, http.StatusFound))
	defer downgrade.Close()
	for want, e := range map[string]endpoint{
		"failed to verify certificate": {issuer: idp.URL},
		"must match exactly":           {issuer: idp.URL + "/", ca: idp.CA},
		"status 404":                   {issuer: idp.URL + "/realm", ca: idp.CA},
		"0 usable signing keys":        {jwksURL: idp.URL + "/keys", ca: idp.CA},
		"no PEM certificate":           {issuer: idp.URL, ca: "text"},
		"ca_file":                      {issuer: idp.URL, caFile: filepath.Join(t.TempDir(), "missing")},
		"exceeds 1 MiB":                {issuer: large.URL},
		"must be an HTTPS URL":         {issuer: downgrade.URL, ca: idp.CA},
	} {
		if _, _, err := e.fetch(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestRules(t *testing.T) {
	claims := map[string]any{
		"realm_access": map[string]any{"roles": []any{"tills", "night shift"}}, "kubernetes.io": map[string]any{"namespace": "shop"},
		"https://example.com/team": "sales", "scope": "openid stream.subscribe:*", "email_verified": true, "id": json.Number("12345678901234567890"),
	}
	for want, rules := range map[bool][]Rule{
		true: {
			{},
			{Group: "night shift"},
			{Claims: map[string]string{"kubernetes.io.namespace": "shop", "https://example.com/team": "sales"}},
			{Group: "tills", Claims: map[string]string{"scope": "openid", "email_verified": "true", "id": "12345678901234567890"}},
		},
		false: {
			{Group: "night"},
			{Claims: map[string]string{"missing": ""}},
			{Group: "tills", Claims: map[string]string{"email_verified": "false"}},
			{Group: "other", Claims: map[string]string{"email_verified": "true"}},
		},
	} {
		for _, r := range rules {
			r.Permissions = []string{"stream.publish:*"}
			c := Issuer{GroupsClaim: "realm_access.roles", PermissionsClaim: "scope", Rules: []Rule{r}}
			if got := c.permissions(claims); got[0] != "stream.subscribe:*" || slices.Contains(got, r.Permissions[0]) != want {
				t.Errorf("%+v grants %q", r, got)
			}
		}
	}
}

func TestValidate(t *testing.T) {
	good := entry("https://login.example.com")
	testkit.Must(t, Validate([]Issuer{good, entry("http://localhost:8080/realms/shop")}))
	for want, change := range map[string]func(*Issuer){
		"HTTPS URL":                  func(c *Issuer) { c.Issuer = "http://login.example.com" },
		"jwks_url":                   func(c *Issuer) { c.JWKSURL = "keys.json" },
		"tenant is required":         func(c *Issuer) { c.Tenant = "" },
		"audiences is required":      func(c *Issuer) { c.Audiences = nil },
		"rules or permissions_claim": func(c *Issuer) { c.Rules = nil },
		"unknown action":             func(c *Issuer) { c.Rules = []Rule{{Permissions: []string{"publish:*"}}} },
		"its own audience":           func(c *Issuer) { c.Tenant = "bank" },
		"merge the entries":          func(*Issuer) {},
	} {
		bad := good
		change(&bad)
		if err := Validate([]Issuer{good, bad}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzParseKeys(f *testing.F) {
	f.Add(`{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"},{"kty":"oct","k":"AA"}]}`)
	f.Fuzz(func(t *testing.T, body string) {
		keys, _, err := parseKeys([]byte(body))
		if (err == nil) != (len(keys) > 0) {
			t.Fatal(keys, err)
		}
		for _, k := range keys {
			if _, symmetric := k.public.([]byte); symmetric {
				t.Error("accepted a symmetric key")
			}
		}
	})
}
