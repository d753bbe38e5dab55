package client

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestTokenSourceIsCalledBeforeExpiry(t *testing.T) {
	now := time.Unix(1e9, 0)
	var calls int
	var outage error
	tokens := newTokens(&Config{TokenSource: func(context.Context) (string, error) {
		if calls++; outage != nil {
			return "", outage
		}
		return jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"exp": now.Add(time.Hour).Unix()}).SignedString([]byte("key"))
	}})
	tokens.now = func() time.Time { return now }
	first, err := tokens.token(t.Context())
	testkit.Must(t, err)
	for i, step := range []struct {
		after   time.Duration
		outage  error
		calls   int
		renewed bool
	}{
		{44 * time.Minute, nil, 1, false},
		{time.Minute, errors.New("down"), 2, false},
		{time.Second, nil, 2, false},
		{12 * time.Minute, nil, 3, true},
	} {
		now, outage = now.Add(step.after), step.outage
		if got, err := tokens.refresh(t.Context()); !errors.Is(err, outage) || calls != step.calls || (got != first) != step.renewed {
			t.Fatalf("step %d: %d calls, renewed %v, error %v", i, calls, got != first, err)
		}
	}
}

func TestExpiredTokenFileIsNotRetryable(t *testing.T) {
	tokens := newTokens(&Config{TokenFile: "token"})
	for _, left := range []time.Duration{-time.Hour, time.Hour} {
		tokens.expires = time.Now().Add(left)
		if got := tokens.mayRecover(wire.ReasonTokenExpired); got != (left > 0) {
			t.Errorf("with %v left: got %v", left, got)
		}
	}
}
