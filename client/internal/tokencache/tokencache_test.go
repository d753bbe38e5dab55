package tokencache

import (
	"context"
	"errors"
	"os"
	"path/filepath"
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
	tokens := New(func(context.Context) (string, error) {
		if calls++; outage != nil {
			return "", outage
		}
		return jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"exp": now.Add(time.Hour).Unix()}).SignedString([]byte("key"))
	}, "", "")
	tokens.now = func() time.Time { return now }
	first, err := tokens.Get(t.Context())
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
		if got, err := tokens.Refresh(t.Context()); !errors.Is(err, outage) || calls != step.calls || (got != first) != step.renewed {
			t.Fatalf("step %d: %d calls, renewed %v, error %v", i, calls, got != first, err)
		}
	}
}

func TestExpiredTokenFileIsNotRetryable(t *testing.T) {
	tokens := New(nil, "token", "")
	for _, left := range []time.Duration{-time.Hour, time.Hour} {
		tokens.expires = time.Now().Add(left)
		if got := tokens.MayRecover(wire.ReasonTokenExpired); got != (left > 0) {
			t.Errorf("with %v left: got %v", left, got)
		}
	}
}

// A token file is read again for a new connection, after a rejection, and periodically. If it is unreadable, the
// previous token is used.
func TestTokensFromAFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	tokens := New(nil, file, "not this one")
	now := time.Now()
	tokens.now = func() time.Time { return now }
	want := func(want string) {
		t.Helper()
		got, err := tokens.Get(context.Background())
		if err != nil || got != want {
			t.Fatalf("got %q, %v, want %q", got, err, want)
		}
	}
	if _, err := tokens.Get(context.Background()); err == nil {
		t.Error("a file that is not there gave a token")
	}
	testkit.Must(t, os.WriteFile(file, []byte(" one\n"), 0o600))
	want("one")
	testkit.Must(t, os.WriteFile(file, []byte("two"), 0o600))
	want("one")
	now = now.Add(fileTokenAge)
	want("two")
	testkit.Must(t, os.WriteFile(file, []byte("three"), 0o600))
	tokens.Reload()
	want("three")
	testkit.Must(t, os.WriteFile(file, []byte("four"), 0o600))
	if !tokens.Reject("three") {
		t.Error("no other token may be had")
	}
	want("four")
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	tokens.Reload()
	want("four")
	tokens.Reject("four")
	if _, err := tokens.Get(context.Background()); err == nil {
		t.Error("a refused token was used on")
	}
}

func TestRenewalIsAwaitedIfTheClockMayBeBehind(t *testing.T) {
	for _, tt := range []struct {
		issued, expires time.Duration
		accepted, want  bool
	}{
		{-time.Hour, -time.Minute, false, true},
		{time.Hour, 2 * time.Hour, false, true},
		{-time.Hour, time.Hour, true, true},
		{-time.Hour, time.Hour, false, false},
	} {
		claims := jwt.MapClaims{"iat": time.Now().Add(tt.issued).Unix(), "exp": time.Now().Add(tt.expires).Unix()}
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte("key"))
		testkit.Must(t, err)
		tokens := New(nil, "token", "")
		if tt.accepted {
			tokens.Accept()
		}
		if tokens.Reject(token); tokens.AwaitsRenewal() != tt.want {
			t.Errorf("%+v: got the opposite", tt)
		}
	}
}

func TestExpiryOfATokenWithATrailingNewline(t *testing.T) {
	want := time.Unix(1e9, 0)
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"exp": want.Unix()}).SignedString([]byte("key"))
	testkit.Must(t, err)
	if _, got := validityOf(token + "\r\n"); !got.Equal(want) {
		t.Errorf("validityOf: got the expiry %v, want %v", got, want)
	}
}
