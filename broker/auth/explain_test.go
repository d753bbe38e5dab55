package auth

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"felix.dev/felix/internal/testkit"
)

func TestHintsNeedAValidSignature(t *testing.T) {
	trusted, err := GenerateKey(nil)
	testkit.Must(t, err)
	stranger, err := GenerateKey(nil)
	testkit.Must(t, err)
	set, err := NewKeySet(trusted.Public())
	testkit.Must(t, err)
	v, err := NewVerifier(Config{Keys: StaticKeys{"shop": set}})
	testkit.Must(t, err)
	hint := func(key SigningKey, tenant string, change jwt.MapClaims) string {
		claims := jwt.MapClaims{"iss": Issuer, "aud": AudienceBroker, "tid": "shop", "sub": "ann", "exp": time.Now().Add(time.Hour).Unix()}
		maps.Copy(claims, change)
		token, err := jwt.NewWithClaims(jwt.SigningMethodEdDSA, claims).SignedString(key.Private)
		testkit.Must(t, err)
		_, err = v.Verify(t.Context(), tenant, token)
		rejection, ok := errors.AsType[*Error](err)
		if !ok {
			t.Fatalf("Verify with %v for %s: got %v, want a rejection", change, tenant, err)
		}
		return rejection.Hint
	}
	for _, c := range []struct {
		tenant string
		change jwt.MapClaims
		want   string
	}{
		{"shop", jwt.MapClaims{"sub": 42}, "sub claim"},
		{"shop", jwt.MapClaims{"jti": 42}, "jti claim"},
		{"shop", jwt.MapClaims{"exp": time.Now().UnixMilli()}, "not milliseconds"},
		{"shop", jwt.MapClaims{"exp": "1h"}, "number of seconds"},
		{"shop", jwt.MapClaims{"exp": nil}, "no exp claim"},
		{"shop", jwt.MapClaims{"exp": 3600}, "expired at 1970"},
		{"shop", jwt.MapClaims{"nbf": time.Now().Add(time.Hour).Unix()}, "not valid before"},
		{"shop", jwt.MapClaims{"perms": "stream.read:*"}, "array of strings"},
		{"shop", jwt.MapClaims{"iss": "me"}, "iss claim"},
		{"shop", jwt.MapClaims{"aud": "me"}, "aud claim"},
		{"shop", jwt.MapClaims{"tid": "dev"}, `tid claim is "dev"`},
		{"unknown", nil, `tid claim is "shop"`},
	} {
		if got := hint(trusted, c.tenant, c.change); !strings.Contains(got, c.want) {
			t.Errorf("hint for %v in %s: got %q, want %q", c.change, c.tenant, got, c.want)
		}
		want := `the token is not signed with a key that the broker trusts for tenant "` + c.tenant + `"`
		if got := hint(stranger, c.tenant, c.change); got != want {
			t.Errorf("hint for a stranger's %v in %s: got %q, want %q", c.change, c.tenant, got, want)
		}
	}
}
