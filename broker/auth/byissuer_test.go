package auth

import (
	"context"
	"errors"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

// recordingVerifier records the tokens that it is asked to verify.
type recordingVerifier struct{ tokens []string }

func (o *recordingVerifier) Verify(_ context.Context, tenant, token string) (*Principal, error) {
	o.tokens = append(o.tokens, token)
	return NewPrincipal("other", tenant, nil), nil
}

func (o *recordingVerifier) VerifyBearer(ctx context.Context, token string) (*Principal, error) {
	return o.Verify(ctx, "", token)
}

// Tokens of the broker's own issuer are verified only with its keys, and other tokens only by Others. Malformed tokens
// are rejected without calling Others.
func TestByIssuer(t *testing.T) {
	key := newKey(t)
	o := &recordingVerifier{}
	b := ByIssuer{Signed: newVerifier(t, Config{Keys: StaticKeys{"t1": setOf(t, key)}}), Others: o}
	claims := goodClaims()
	ours := sign(t, jwt.SigningMethodEdDSA, key.Private, nil, claims)
	claims["iss"] = "https://kubernetes"
	theirs := sign(t, jwt.SigningMethodEdDSA, key.Private, nil, claims)
	delete(claims, "iss")
	nobodys := sign(t, jwt.SigningMethodEdDSA, key.Private, nil, claims)
	for name, tc := range map[string]struct {
		token   string
		subject string // empty if the token is rejected
	}{
		"ours": {ours, "alice"}, "ours, forged": {ours[:len(ours)-4], ""}, "theirs": {theirs, "other"}, "nobody's": {nobodys, "other"},
		"none": {"", ""}, "no token": {"x", ""}, "no JSON": {"a.b.c", ""},
	} {
		p, err := b.Verify(t.Context(), "t1", tc.token)
		q, bearerErr := b.VerifyBearer(t.Context(), tc.token)
		if tc.subject == "" {
			_, refused := errors.AsType[*Error](err)
			_, alsoRefused := errors.AsType[*Error](bearerErr)
			if !refused || !alsoRefused {
				t.Errorf("%s: got %v, %v", name, err, bearerErr)
			}
			continue
		}
		if err != nil || bearerErr != nil || p.Subject != tc.subject || q.Subject != tc.subject {
			t.Errorf("%s: got %+v, %v and %+v, %v", name, p, err, q, bearerErr)
		}
	}
	if len(o.tokens) != 4 {
		t.Errorf("others were asked for %d tokens, want 4", len(o.tokens))
	}
}

func FuzzPeek(f *testing.F) {
	f.Add("e30.e30.e30", "a")
	f.Add("..", "")
	f.Fuzz(func(_ *testing.T, token, audience string) {
		p, _ := Peek(token)
		_ = p.For(audience)
	})
}
