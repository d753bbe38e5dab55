package kubeauth

import (
	"testing"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/internal/testkit"
)

// outageEnv is a testEnv in simulated time, with a user that may publish to and read the stream orders.
type outageEnv struct {
	*testEnv

	token string
	begin func()
}

func newOutageEnv(t *testing.T, fail func(*fakeReviews)) *outageEnv {
	t.Helper()
	w := &outageEnv{testEnv: newTestEnv(t, func(c *Config) { c.Now = time.Now })}
	w.token = jwtOf(t, map[string]any{"aud": audience, "exp": time.Now().Add(time.Hour).Unix()})
	w.begin = func() { w.api.set(func() { fail(w.api) }) }
	w.api.set(func() {
		w.api.entered, w.api.users[w.token] = make(chan struct{}, 1<<20), app
		w.api.allowed[app+" publish shop/orders"], w.api.allowed[app+" read shop/orders"] = true, true
	})
	return w
}

// eachOutage runs a test against an API server that refuses connections, and against one that does not respond.
func eachOutage(t *testing.T, test func(*testing.T, *outageEnv)) {
	t.Helper()
	for name, fail := range map[string]func(*fakeReviews){
		"refusing":     func(f *fakeReviews) { f.err = errUnreachable },
		"unresponsive": func(f *fakeReviews) { f.hold = make(chan struct{}) },
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				test(t, newOutageEnv(t, fail))
			})
		})
	}
}

// want authenticates and authorizes, as each HTTP request does.
func (w *outageEnv) want(action auth.Action, want string) {
	w.t.Helper()
	var d auth.Decision
	p, err := w.Verify(w.t.Context(), "shop", w.token)
	if err == nil {
		d, err = p.Decide(w.t.Context(), action, orders)
	}
	got := "denied"
	if auth.AsUndecided(err) != nil {
		got = "undecided"
	} else if d.Allowed {
		got = "allowed"
	}
	if got != want {
		w.t.Fatalf("%s: got %s (error %v), want %s", action, got, err, want)
	}
}

func TestOutagePreservesDecisionsUntilTheTokenExpires(t *testing.T) {
	eachOutage(t, func(t *testing.T, w *outageEnv) {
		for round := range 11 {
			began := time.Now()
			w.want(auth.StreamPublish, "allowed")
			w.want(auth.StreamRead, "allowed")
			w.want(auth.StreamManage, "denied")
			if waited := time.Since(began); waited > 0 {
				t.Errorf("round %d waited %v for the API server, want 0", round, waited)
			}
			w.begin()
			w.want(auth.CacheWrite, "undecided")
			time.Sleep(5 * time.Minute)
		}
		time.Sleep(5*time.Minute + clockSkew)
		w.want(auth.StreamPublish, "denied")
	})
}

func TestOutageRestoresNothingThatWasRevoked(t *testing.T) {
	for name, revoke := range map[string]func(*fakeReviews){
		"permission": func(f *fakeReviews) { clear(f.allowed) },
		"token":      func(f *fakeReviews) { clear(f.users) },
	} {
		for idle, want := range map[time.Duration]string{70 * time.Second: "denied", 30 * time.Minute: "undecided"} {
			t.Run(name+" before "+idle.String(), func(t *testing.T) {
				eachOutage(t, func(_ *testing.T, w *outageEnv) {
					w.want(auth.StreamPublish, "allowed")
					w.api.set(func() { revoke(w.api) })
					time.Sleep(idle)
					w.begin()
					w.want(auth.StreamPublish, want)
				})
			})
		}
	}
}

func TestRevocationAppliesAfterAnOutage(t *testing.T) {
	eachOutage(t, func(_ *testing.T, w *outageEnv) {
		w.want(auth.StreamPublish, "allowed")
		w.begin()
		time.Sleep(5 * time.Minute)
		w.want(auth.StreamPublish, "allowed")
		w.api.set(func() { w.api.err, w.api.hold, w.api.allowed = nil, nil, nil })
		time.Sleep(2 * renewInterval)
		w.want(auth.StreamPublish, "denied")
	})
}

func TestActiveClientReconnectsDuringAnOutage(t *testing.T) {
	eachOutage(t, func(t *testing.T, w *outageEnv) {
		p := w.principal(w.token, "shop")
		for range 30 {
			_, err := p.Decide(t.Context(), auth.StreamPublish, orders)
			testkit.Must(t, err)
			time.Sleep(time.Minute)
		}
		w.begin()
		time.Sleep(2 * time.Minute)
		w.want(auth.StreamPublish, "allowed")
	})
}

func TestListsAndSingleStreamsShareResultsDuringAnOutage(t *testing.T) {
	eachOutage(t, func(t *testing.T, w *outageEnv) {
		list := func(action auth.Action) {
			if got, err := w.principal(w.token, "shop").DecideEach(t.Context(), action, []auth.Stream{orders}); err != nil || !got[0] {
				t.Errorf("%s on a list: got %v, %v, want it allowed", action, got, err)
			}
		}
		w.api.set(func() { w.api.allowed[app+" subscribe shop/"] = true })
		list(auth.GroupConsume)
		w.want(auth.StreamPublish, "allowed")
		w.begin()
		time.Sleep(2 * time.Minute)
		list(auth.StreamPublish)
		w.want(auth.GroupConsume, "allowed")
	})
}

func TestUnusedResultsAreNeitherRenewedNorRetained(t *testing.T) {
	eachOutage(t, func(t *testing.T, w *outageEnv) {
		w.want(auth.StreamPublish, "allowed")
		time.Sleep(30 * time.Minute)
		if tokens, access := w.api.reviewCounts(); tokens != 11 || access != 11 {
			t.Errorf("got %d token reviews and %d access reviews, want 11 each", tokens, access)
		}
		w.begin()
		w.want(auth.StreamPublish, "undecided")
	})
}
