package kubeauth

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"

	"felix.dev/felix/broker/auth"
)

const audience = "felix.dev/prod/orders-broker"

// epoch is the initial time of the fake clock.
var epoch = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)

// fakeReviews is an in-memory API server.
type fakeReviews struct {
	mu      sync.Mutex
	err     error             // if set, returned by every review
	users   map[string]string // token to user name
	allowed map[string]bool   // keyed by "user verb namespace/name"; an empty name is the whole namespace
	change  func(*authenticationv1.TokenReviewStatus)
	denial  authorizationv1.SubjectAccessReviewStatus
	tokens  int // number of token reviews
	access  []string
	hold    chan struct{} // if not nil, reviews block until it is closed
	entered chan struct{} // receives a value for each blocked review
}

func newFake() *fakeReviews {
	return &fakeReviews{users: map[string]string{}, allowed: map[string]bool{}, entered: make(chan struct{}, 100)}
}

func (f *fakeReviews) wait(ctx context.Context) error {
	f.mu.Lock()
	hold := f.hold
	f.mu.Unlock()
	if hold == nil {
		return nil
	}
	f.entered <- struct{}{}
	select {
	case <-hold:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (f *fakeReviews) Token(ctx context.Context, spec authenticationv1.TokenReviewSpec) (authenticationv1.TokenReviewStatus, error) {
	if err := f.wait(ctx); err != nil {
		return authenticationv1.TokenReviewStatus{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tokens++
	name, ok := f.users[spec.Token]
	s := authenticationv1.TokenReviewStatus{Authenticated: ok, Audiences: spec.Audiences}
	s.User = authenticationv1.UserInfo{Username: name, UID: "uid of " + name, Groups: []string{"system:serviceaccounts"}}
	s.User.Extra = map[string]authenticationv1.ExtraValue{credentialID: {spec.Token}, "pod": {"p"}}
	if f.change != nil {
		f.change(&s)
	}
	return s, f.err
}

func (f *fakeReviews) Access(ctx context.Context, spec authorizationv1.SubjectAccessReviewSpec) (authorizationv1.SubjectAccessReviewStatus, error) {
	if err := f.wait(ctx); err != nil {
		return authorizationv1.SubjectAccessReviewStatus{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	r := spec.ResourceAttributes
	key := fmt.Sprintf("%s %s %s/%s", spec.User, r.Verb, r.Namespace, r.Name)
	if r.Resource == cacheResource {
		key += " cache"
	}
	f.access = append(f.access, key)
	if r.Group != group || spec.UID != "uid of "+spec.User || len(spec.Groups) != 1 || len(spec.Extra) != 2 {
		return authorizationv1.SubjectAccessReviewStatus{}, fmt.Errorf("wrong question: %+v", spec)
	}
	if !f.allowed[key] {
		return f.denial, f.err
	}
	return authorizationv1.SubjectAccessReviewStatus{Allowed: true}, f.err
}

func (f *fakeReviews) set(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fakeReviews) reviewCounts() (tokens, access int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.tokens, len(f.access)
}

var errUnreachable = errors.New("connection refused")

// testEnv is an Authenticator with a fake clock and a fake API server.
type testEnv struct {
	*Authenticator

	t    *testing.T
	api  *fakeReviews
	mu   sync.Mutex
	time time.Time
}

func newTestEnv(t *testing.T, change ...func(*Config)) *testEnv {
	t.Helper()
	w := &testEnv{t: t, api: newFake(), time: epoch}
	cfg := Config{Reviews: w.api, Audience: audience, Now: w.now, BrokerNamespace: "prod", Broker: "orders-broker"}
	for _, c := range change {
		c(&cfg)
	}
	var err error
	if w.Authenticator, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

func (w *testEnv) now() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.time
}

func (w *testEnv) advance(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.time = w.time.Add(d)
}

// userToken returns a token that the API server accepts for the named user.
func (w *testEnv) userToken(name string) string {
	token := jwtOf(w.t, map[string]any{"iss": "https://kubernetes", "sub": name, "aud": []string{audience}, "exp": epoch.Add(time.Hour).Unix()})
	w.api.set(func() { w.api.users[token] = name })
	return token
}

func (w *testEnv) principal(token, tenant string) *auth.Principal {
	w.t.Helper()
	p, err := w.Verify(w.t.Context(), tenant, token)
	if err != nil {
		w.t.Fatal(err)
	}
	return p
}

// jwtOf returns a token with the given claims and a dummy signature, which only the API server would check.
func jwtOf(t *testing.T, claims map[string]any) string {
	t.Helper()
	body, err := json.Marshal(claims)
	if err != nil {
		t.Fatal(err)
	}
	e := base64.RawURLEncoding.EncodeToString
	return e([]byte(`{"alg":"RS256"}`)) + "." + e(body) + "." + e([]byte("signature"))
}

func reasonOf(err error) auth.Reason {
	if e, ok := errors.AsType[*auth.Error](err); ok {
		return e.Reason
	}
	return ""
}
