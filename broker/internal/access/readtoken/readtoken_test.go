package readtoken

import (
	"context"
	"encoding/base64"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/internal/testkit"
)

// knownTokens accepts its keys as tokens of any tenant.
type knownTokens map[string]*auth.Principal

func (k knownTokens) Verify(_ context.Context, _, token string) (*auth.Principal, error) {
	if p := k[token]; p != nil {
		return p, nil
	}
	return nil, &auth.Error{Reason: auth.ReasonSignature}
}

var orders = auth.Stream{Tenant: "shop", Namespace: "default", Name: "orders"}

func newTokens() (Tokens, knownTokens) {
	known := knownTokens{"original": auth.NewPrincipal("alice", "shop", []string{"stream.subscribe:*", "stream.publish:*"})}
	return Tokens{Originals: known, Secret: func() []byte { return []byte("secret") }}, known
}

func wantRejection(t *testing.T, tokens Tokens, tenant, token string, want auth.Reason) {
	t.Helper()
	_, err := tokens.Verify(t.Context(), tenant, token)
	if e, ok := errors.AsType[*auth.Error](err); !ok || e.Reason != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestReadTokenEndsWithItsLifetimeOrItsOriginal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tokens, known := newTokens()
		keyTrusted := true
		known["original"] = known["original"].WithLifetime(auth.Lifetime{
			Until: time.Now().Add(time.Hour), Now: time.Now, KeyTrusted: func() bool { return keyTrusted },
		})
		issue := func(ttl time.Duration) (string, *auth.Principal) {
			token, err := tokens.Issue("original", orders, time.Now().Add(ttl))
			testkit.Must(t, err)
			p, err := tokens.Verify(t.Context(), "shop", token)
			testkit.Must(t, err)
			return token, p
		}
		shortToken, short := issue(time.Minute)
		longToken, long := issue(24 * time.Hour)
		time.Sleep(time.Minute)
		if short.Ended() != auth.ReasonExpired || long.Ended() != "" {
			t.Errorf("after a minute: %q and %q", short.Ended(), long.Ended())
		}
		wantRejection(t, tokens, "shop", shortToken, auth.ReasonExpired)
		wantRejection(t, tokens, "other", longToken, auth.ReasonTenant)
		keyTrusted = false
		wantRejection(t, tokens, "shop", longToken, auth.ReasonSignature)
		keyTrusted = true
		time.Sleep(time.Hour)
		wantRejection(t, tokens, "shop", longToken, auth.ReasonExpired)
	})
}

func TestReadTokenGrantsNoMoreThanItsOriginal(t *testing.T) {
	tokens, known := newTokens()
	token, err := tokens.Issue("original", orders, time.Now().Add(time.Hour))
	testkit.Must(t, err)
	if sealed, err := base64.RawURLEncoding.DecodeString(token[len(prefix):]); err != nil || strings.Contains(string(sealed), "original") {
		t.Errorf("the token reveals its original, or is not base64: %v", err)
	}
	known["original"] = auth.NewPrincipal("alice", "shop", []string{"stream.publish:*"}) // an OIDC rule was changed
	p, err := tokens.Verify(t.Context(), "shop", token)
	if err != nil || p.AllowsStream(auth.StreamRead, "shop", "default", "orders") {
		t.Errorf("the permission outlasts that of the original: %v", err)
	}
	tokens.Secret = nil
	wantRejection(t, tokens, "shop", token, auth.ReasonSignature)
	if _, err := tokens.Issue("original", orders, time.Now()); !errors.Is(err, ErrNoSecret) {
		t.Errorf("issue without a secret: %v", err)
	}
}

func FuzzOnlyIssuedTokensAreAccepted(f *testing.F) {
	tokens, _ := newTokens()
	other := tokens
	other.Secret = func() []byte { return []byte("another secret") }
	foreign, err := other.Issue("original", orders, time.Now().Add(time.Hour))
	testkit.Must(f, err)
	for _, seed := range []string{"", "AA", "!", foreign[len(prefix):], strings.Repeat("A", maxBytes+4)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, encoded string) {
		if _, err := tokens.Verify(t.Context(), "shop", prefix+encoded); !errors.As(err, new(*auth.Error)) {
			t.Errorf("got %v, want a rejection", err)
		}
	})
}
