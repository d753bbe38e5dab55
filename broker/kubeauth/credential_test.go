package kubeauth

import (
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/internal/testkit"
)

// watch checks a principal's lifetime every second, as the service does for a subscription, and returns its last result.
func watch(p *auth.Principal, d time.Duration) auth.Reason {
	for range d / time.Second {
		p.Ended()
		time.Sleep(time.Second)
	}
	return p.Ended()
}

// wantDecisions checks every kind of decision, of which the user may have all or none.
func (w *outageEnv) wantDecisions(p *auth.Principal, want bool) {
	w.t.Helper()
	w.api.set(func() { w.api.allowed[app+" manage prod/orders-broker"] = true })
	ctx := w.t.Context()
	if d, err := p.Decide(ctx, auth.StreamPublish, orders); err != nil || d.Allowed != want {
		w.t.Errorf("Decide: got %t, %v, want %t", d.Allowed, err, want)
	}
	if got, err := p.DecideEach(ctx, auth.StreamPublish, []auth.Stream{orders}); err != nil || got[0] != want {
		w.t.Errorf("DecideEach: got %v, %v, want %t", got, err, want)
	}
	if d, err := p.DecideCluster(ctx, true); err != nil || d.Allowed != want {
		w.t.Errorf("DecideCluster: got %t, %v, want %t", d.Allowed, err, want)
	}
}

func TestRejectedTokenEndsItsPrincipalDespiteOutages(t *testing.T) {
	eachOutage(t, func(t *testing.T, w *outageEnv) {
		p := w.principal(w.token, "shop")
		for _, step := range []struct {
			name   string
			change func()
			wait   time.Duration
			ended  bool
		}{
			{"an outage", w.begin, 15 * time.Minute, false},
			{"a deletion", func() { w.api.set(func() { w.api.err, w.api.hold, w.api.users = nil, nil, nil }) }, 3 * renewInterval, true},
			{"another outage", w.begin, 15 * time.Minute, true},
		} {
			step.change()
			if got := watch(p, step.wait); (got == auth.ReasonRevoked) != step.ended {
				t.Errorf("after %s: Ended returned %q, want ended=%t", step.name, got, step.ended)
			}
		}
	})
}

func TestIdleSessionOfADeletedAccountIsDenied(t *testing.T) {
	eachOutage(t, func(_ *testing.T, w *outageEnv) {
		p := w.principal(w.token, "shop")
		w.wantDecisions(p, true)
		w.api.set(func() { clear(w.api.users) })
		time.Sleep(30 * time.Minute)
		w.wantDecisions(p, false)
		time.Sleep(time.Hour) // expiry restores nothing
		w.wantDecisions(p, false)
	})
}

// A broker can keep the sessions of expired tokens, but not those of revoked tokens.
func TestExpiryIsNoRevocation(t *testing.T) {
	for text, rejectedAfter := range map[string]time.Duration{
		"invalid bearer token":                   time.Hour - clockSkew,
		"service account token has expired":      30 * time.Minute, // the API server's clock is far ahead
		"service account token is not valid yet": 30 * time.Minute, // or far behind
	} {
		eachOutage(t, func(t *testing.T, w *outageEnv) {
			p := w.principal(w.token, "shop")
			watch(p, rejectedAfter)
			w.api.set(func() {
				w.api.change = func(s *authenticationv1.TokenReviewStatus) { s.Authenticated, s.Error = false, text }
			})
			if got := watch(p, time.Hour); got != auth.ReasonExpired {
				t.Errorf("after the rejection %q: Ended returned %q, want %q", text, got, auth.ReasonExpired)
			}
			w.wantDecisions(p, true)
		})
	}
}

func TestDeletionRevokesDespiteMisleadingErrorText(t *testing.T) {
	for _, text := range []string{
		`[invalid bearer token, serviceaccounts "expired-orders" not found]`,
		`[invalid bearer token, serviceaccounts "timeout-worker" not found]`,
		"[invalid bearer token, service account eof/app has been deleted]",
		"[service account UID (a) does not match claim (b), dial tcp: connection refused]",
		"[service account token has been invalidated, dial tcp: connection refused]",
	} {
		testkit.Simulate(t, func(t *testing.T) {
			w := newOutageEnv(t, func(f *fakeReviews) {
				f.change = func(s *authenticationv1.TokenReviewStatus) { s.Authenticated, s.Error = false, text }
			})
			p := w.principal(w.token, "shop")
			w.begin()
			if got := watch(p, DefaultAllowFor+renewInterval); got != auth.ReasonRevoked {
				t.Errorf("after the rejection %q: Ended returned %q, want %q", text, got, auth.ReasonRevoked)
			}
		})
	}
}

func TestSessionsShareTokenReviews(t *testing.T) {
	eachOutage(t, func(t *testing.T, w *outageEnv) {
		var sessions []*auth.Principal
		for range 100 {
			sessions = append(sessions, w.principal(w.token, "shop"))
		}
		for range 5*DefaultAllowFor/time.Second + 30 {
			for _, p := range sessions {
				p.Ended()
			}
			time.Sleep(time.Second)
		}
		if got, _ := w.api.reviewCounts(); got != 6 {
			t.Errorf("got %d token reviews, want the first and five renewals", got)
		}
	})
}
