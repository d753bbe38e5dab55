package kubeauth

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"felix.dev/felix/broker/auth"
)

const app = "system:serviceaccount:shop:app"

func TestVerify(t *testing.T) {
	w := newTestEnv(t)
	p := w.principal(w.userToken(app), "shop")
	if p.Subject != app || p.Tenant != "shop" || !p.Judged() || !p.AtHome() || !p.Expires.Equal(epoch.Add(time.Hour)) {
		t.Errorf("got %+v", p)
	}
	if p := w.principal(w.userToken(app), "elsewhere"); p.AtHome() {
		t.Error("at home in a tenant of others")
	}
	if p.AllowsStream(auth.StreamPublish, "shop", "default", "orders") {
		t.Error("something was granted by the token itself")
	}
	p, err := w.VerifyBearer(t.Context(), w.userToken(app))
	if err != nil || p.Tenant != "" || p.Subject != app {
		t.Errorf("got %+v, %v", p, err)
	}
	if tokens, _ := w.api.reviewCounts(); tokens != 1 {
		t.Errorf("%d reviews of one token", tokens)
	}
}

// A token that is invalid by its own claims is rejected without a request to the API server.
func TestInvalidTokensSkipReview(t *testing.T) {
	w := newTestEnv(t)
	claims := func(change func(map[string]any)) string {
		c := map[string]any{"aud": audience, "exp": epoch.Add(time.Hour).Unix()}
		change(c)
		return jwtOf(t, c)
	}
	for name, tc := range map[string]struct {
		token string
		want  auth.Reason
	}{
		"none":             {"", auth.ReasonMissing},
		"opaque":           {"abcdef", auth.ReasonMalformed},
		"no claims":        {"a.b.c", auth.ReasonMalformed},
		"too long":         {strings.Repeat("a.b.c", auth.MaxTokenBytes), auth.ReasonMalformed},
		"no audience":      {claims(func(c map[string]any) { delete(c, "aud") }), auth.ReasonAudience},
		"another audience": {claims(func(c map[string]any) { c["aud"] = []string{"https://kubernetes"} }), auth.ReasonAudience},
		"odd audience":     {claims(func(c map[string]any) { c["aud"] = 7 }), auth.ReasonAudience},
		"expired":          {claims(func(c map[string]any) { c["exp"] = epoch.Add(-clockSkew).Unix() }), auth.ReasonExpired},
		"expired for ages": {claims(func(c map[string]any) { c["exp"] = -1e30 }), auth.ReasonExpired},
	} {
		if _, err := w.Verify(t.Context(), "shop", tc.token); reasonOf(err) != tc.want {
			t.Errorf("%s: got %v, want %s", name, err, tc.want)
		}
	}
	if _, err := w.Verify(t.Context(), "", w.userToken(app)); reasonOf(err) != auth.ReasonTenant {
		t.Errorf("no tenant: %v", err)
	}
	if tokens, _ := w.api.reviewCounts(); tokens != 0 {
		t.Errorf("%d reviews of junk", tokens)
	}
	for _, good := range []string{
		claims(func(c map[string]any) { c["exp"] = 1e30 }), claims(func(c map[string]any) { delete(c, "exp") }),
		claims(func(c map[string]any) { c["exp"] = float64(epoch.Add(time.Minute).Unix()) + 0.5 }),
	} {
		w.api.set(func() { w.api.users[good] = app })
		w.principal(good, "shop")
	}
}

func TestRejectedTokens(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*authenticationv1.TokenReviewStatus)
		want   auth.Reason
	}{
		"unknown": {func(s *authenticationv1.TokenReviewStatus) { s.Authenticated, s.Error = false, "invalid bearer token" }, auth.ReasonReview},
		// An API server without audience support has validated the token for its own audience.
		"no audience confirmed":  {func(s *authenticationv1.TokenReviewStatus) { s.Audiences = nil }, auth.ReasonAudience},
		"another one confirmed":  {func(s *authenticationv1.TokenReviewStatus) { s.Audiences = []string{"x"} }, auth.ReasonAudience},
		"a user without a name":  {func(s *authenticationv1.TokenReviewStatus) { s.User.Username = "" }, auth.ReasonSubject},
		"good for two audiences": {func(s *authenticationv1.TokenReviewStatus) { s.Audiences = []string{"x", audience} }, ""},
	} {
		w := newTestEnv(t)
		token := w.userToken(app)
		w.api.change = tc.change
		for range 2 { // the second result is cached
			_, err := w.Verify(t.Context(), "shop", token)
			if reasonOf(err) != tc.want || (tc.want == "") != (err == nil) {
				t.Errorf("%s: got %v, want %q", name, err, tc.want)
			}
		}
		if tokens, _ := w.api.reviewCounts(); tokens != 1 {
			t.Errorf("%s: %d reviews, want 1", name, tokens)
		}
	}
}

// Results are cached for exactly their TTL. Rejections have a short TTL, and an accepted token expires at its exp
// claim.
func TestTokenCacheExpiry(t *testing.T) {
	w := newTestEnv(t)
	late := jwtOf(t, map[string]any{"aud": audience, "exp": epoch.Add(10 * time.Second).Unix()})
	good, unknown := w.userToken(app), jwtOf(t, map[string]any{"aud": audience})
	w.api.set(func() { w.api.users[late] = app })
	reviews := func(token string) int {
		t.Helper()
		before, _ := w.api.reviewCounts()
		_, _ = w.Verify(t.Context(), "shop", token)
		after, _ := w.api.reviewCounts()
		return after - before
	}
	for _, step := range []struct {
		pass  time.Duration
		token string
		want  int
	}{
		{0, good, 1},
		{0, late, 1},
		{0, unknown, 1},
		{DefaultDenyFor - 1, unknown, 0},
		{1, unknown, 1},
		{DefaultAllowFor - DefaultDenyFor - 1, good, 0},
		{1, good, 1},
		{10*time.Second - 1, late, 1}, // its cache entry has expired
		{1, late, 0},                  // the token has expired, including skew, so there is no review
	} {
		w.advance(step.pass)
		if got := reviews(step.token); got != step.want {
			t.Errorf("at %v: %d reviews, want %d", w.now().Sub(epoch), got, step.want)
		}
	}
}

// While the API server is down, cached results apply while they are in use, and unknown tokens receive a retryable error
// that is not cached.
func TestAPIServerUnavailable(t *testing.T) {
	w := newTestEnv(t)
	known, stranger := w.userToken(app), w.userToken("system:serviceaccount:shop:new")
	w.principal(known, "shop")
	w.api.set(func() { w.api.err = errUnreachable })
	w.principal(known, "shop")
	undecided := func(token string) {
		t.Helper()
		_, err := w.Verify(t.Context(), "shop", token)
		if u := auth.AsUndecided(err); u == nil || u.What != "token" || u.RetryAfter <= 0 || !errors.Is(err, errUnreachable) {
			t.Errorf("got %v, want an error that may be tried again", err)
		}
	}
	undecided(stranger)
	w.advance(DefaultAllowFor)
	w.principal(known, "shop")
	w.advance(DefaultAllowFor + retainFor)
	undecided(known)
	w.api.set(func() { w.api.err = nil })
	w.principal(known, "shop")
	w.principal(stranger, "shop")
}

// Concurrent callers share one review, and a caller that cancels does not fail the others.
func TestConcurrentCallersShareOneReview(t *testing.T) {
	w := newTestEnv(t)
	token := w.userToken(app)
	w.api.hold = make(chan struct{})
	impatient, giveUp := context.WithCancel(t.Context())
	gone := make(chan error, 1)
	go func() {
		_, err := w.Verify(impatient, "shop", token)
		gone <- err
	}()
	<-w.api.entered
	var wg sync.WaitGroup
	for range 20 {
		wg.Go(func() {
			if _, err := w.Verify(t.Context(), "shop", token); err != nil {
				t.Error(err)
			}
		})
	}
	giveUp()
	if err := <-gone; !errors.Is(err, context.Canceled) || auth.AsUndecided(err) != nil {
		t.Errorf("got %v, want the context's error", err)
	}
	close(w.api.hold)
	wg.Wait()
	if tokens, _ := w.api.reviewCounts(); tokens != 1 {
		t.Errorf("%d reviews, want 1", tokens)
	}
}

// Pending reviews are limited in duration and in number.
func TestPendingReviewsAreBounded(t *testing.T) {
	w := newTestEnv(t, func(c *Config) { c.MaxAsking, c.MaxWaiting, c.Timeout = 1, 2, 20*time.Millisecond })
	w.api.hold = make(chan struct{})
	errs := make(chan error, 3)
	for _, name := range []string{"a", "b", "c"} {
		token := w.userToken(name)
		go func() {
			_, err := w.Verify(t.Context(), "shop", token)
			errs <- err
		}()
	}
	for range 3 {
		if err := <-errs; auth.AsUndecided(err) == nil {
			t.Errorf("got %v", err)
		}
	}
	if tokens, _ := w.api.reviewCounts(); tokens != 0 {
		t.Errorf("%d reviews were answered", tokens)
	}
	w.Close()
	if _, err := w.Verify(t.Context(), "shop", w.userToken("d")); auth.AsUndecided(err) == nil {
		t.Errorf("after Close: %v", err)
	}
}

// Reviews of unknown tokens do not block the access reviews of authenticated users.
func TestTokenReviewsDoNotBlockAccessReviews(t *testing.T) {
	// MaxWaiting is 2 because alice's review may still be counted briefly after it completes.
	w := newTestEnv(t, func(c *Config) { c.MaxAsking, c.MaxWaiting, c.Timeout = 1, 2, 20*time.Second })
	p := w.principal(w.userToken("alice"), "shop")
	w.api.set(func() { w.api.hold, w.api.allowed["alice publish shop/orders"] = make(chan struct{}), true })
	stranger := w.userToken("a")
	go func() { _, _ = w.Verify(t.Context(), "shop", stranger) }()
	<-w.api.entered
	w.api.set(func() { w.api.hold = nil })
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if d, err := p.Decide(ctx, auth.StreamPublish, auth.Stream{Tenant: "shop", Namespace: "default", Name: "orders"}); err != nil || !d.Allowed {
		t.Errorf("got %+v, %v", d, err)
	}
}

func TestCloseCancelsReviews(t *testing.T) {
	w := newTestEnv(t, func(c *Config) { c.Timeout = time.Hour })
	w.api.hold = make(chan struct{})
	token := w.userToken(app)
	errs := make(chan error, 1)
	go func() {
		_, err := w.Verify(t.Context(), "shop", token)
		errs <- err
	}()
	<-w.api.entered
	w.Close()
	if err := <-errs; auth.AsUndecided(err) == nil || !errors.Is(err, errClosed) {
		t.Errorf("got %v", err)
	}
}

// Rejected tokens do not evict accepted ones, and both caches respect their size limit.
func TestLRUCacheIsBounded(t *testing.T) {
	w := newTestEnv(t, func(c *Config) { c.MaxTokens = 4 })
	good := w.userToken(app)
	w.principal(good, "shop")
	for i := range 20 {
		junk := jwtOf(t, map[string]any{"aud": audience, "n": i})
		if _, err := w.Verify(t.Context(), "shop", junk); reasonOf(err) != auth.ReasonReview {
			t.Fatal(err)
		}
	}
	if got := w.tokens.denied.Len(); got != 1 {
		t.Errorf("%d refused tokens are remembered, want 1", got)
	}
	before, _ := w.api.reviewCounts()
	w.principal(good, "shop")
	if after, _ := w.api.reviewCounts(); after != before {
		t.Error("junk pushed a good token out")
	}
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		w.principal(w.userToken(name), "shop")
	}
	if got := w.tokens.allowed.Len(); got != 4 {
		t.Errorf("%d good tokens are remembered, want 4", got)
	}
	w.Close()
	if len(w.tokens.flights) != 0 || w.tokenQueue.pending.Load() != 0 || w.accessQueue.pending.Load() != 0 {
		t.Error("questions were left over")
	}
}

// If the broker itself lacks a permission, the log names it, and clients are not rejected as unauthorized.
func TestBrokerLacksReviewPermission(t *testing.T) {
	log := newLogRecorder()
	w := newTestEnv(t, func(c *Config) { c.Log = log.logger() })
	for _, tc := range []struct {
		err  error
		want string
	}{
		{apierrors.NewForbidden(schema.GroupResource{Resource: "tokenreviews"}, "", errors.New("no")), "needs the verb create on tokenreviews"},
		{apierrors.NewUnauthorized("no"), "does not accept the broker's own token"},
		{errUnreachable, "review request failed"},
	} {
		w.api.set(func() { w.api.err = tc.err })
		if _, err := w.Verify(t.Context(), "shop", w.userToken(app)); auth.AsUndecided(err) == nil {
			t.Errorf("got %v", err)
		}
		if got := log.last(); !strings.Contains(got, tc.want) {
			t.Errorf("the log says %q, want %q", got, tc.want)
		}
	}
}

func TestPrincipalExpires(t *testing.T) {
	w := newTestEnv(t)
	unlimited := jwtOf(t, map[string]any{"aud": audience})
	w.api.set(func() { w.api.users[unlimited] = app })
	p, lasting := w.principal(w.userToken(app), "shop"), w.principal(unlimited, "shop")
	w.advance(time.Hour + clockSkew - time.Second)
	before := p.Ended()
	w.advance(time.Second)
	if before != "" || p.Ended() != auth.ReasonExpired || lasting.Ended() != "" {
		t.Errorf("within the tolerance %q, after it %q, without an expiry %q", before, p.Ended(), lasting.Ended())
	}
}
