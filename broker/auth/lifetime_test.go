package auth

import (
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"felix.dev/felix/internal/testkit"
)

func TestPrincipalExpiresWithTokenOrKey(t *testing.T) {
	a, b, c := newKey(t), newKey(t), newKey(t)
	keys, now := StaticKeys{"t1": setOf(t, a, b, c)}, epoch
	v := newVerifier(t, Config{Keys: keys, Now: func() time.Time { return now }})
	// The kid is wrong, so only the signature identifies the key.
	p, err := v.Verify(t.Context(), "t1", sign(t, jwt.SigningMethodEdDSA, b.Private, map[string]any{"kid": a.ID}, goodClaims()))
	testkit.Must(t, err)
	for name, tc := range map[string]struct {
		keys *KeySet
		age  time.Duration
		want Reason
	}{
		"other keys removed":   {setOf(t, b), 0, ""},
		"signing key removed":  {setOf(t, a, c), 0, ReasonSignature},
		"tenant removed":       {nil, 0, ReasonSignature},
		"within the tolerance": {setOf(t, b), time.Hour + 59*time.Second, ""},
		"expired":              {setOf(t, b), time.Hour + time.Minute, ReasonExpired},
	} {
		keys["t1"], now = tc.keys, epoch.Add(tc.age)
		if got := p.Ended(); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
