package kubeauth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	authenticationv1 "k8s.io/api/authentication/v1"

	"felix.dev/felix/broker/auth"
)

// logRecorder is a log handler that records messages.
type logRecorder struct {
	slog.Handler

	mu  sync.Mutex
	all []string
}

func newLogRecorder() *logRecorder { return &logRecorder{Handler: slog.DiscardHandler} }

func (l *logRecorder) logger() *slog.Logger { return slog.New(l) }

func (l *logRecorder) Enabled(context.Context, slog.Level) bool { return true }

func (l *logRecorder) Handle(_ context.Context, r slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, r.Message)
	return nil
}

func (l *logRecorder) last() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.all) == 0 {
		return ""
	}
	return l.all[len(l.all)-1]
}

var orders = auth.Stream{Tenant: "shop", Namespace: "default", Name: "orders"}

// Each action maps to one verb on the stream's FelixStream.
func TestDecide(t *testing.T) {
	w := newTestEnv(t, func(c *Config) {
		c.Object = func(_ context.Context, tenant, namespace, stream string) (string, string, error) {
			switch stream {
			case "owned":
				return "team", "their-name", nil
			case "not-known":
				return "", "", errUnreachable
			}
			return tenant, stream, nil
		}
	})
	p := w.principal(w.userToken(app), "shop")
	for _, allowed := range []string{"publish shop/orders", "subscribe shop/orders", "manage shop/orders", "publish team/their-name", "publish shop/orders cache"} {
		w.api.allowed[app+" "+allowed] = true
	}
	long := strings.Repeat("x", 300)
	for _, tc := range []struct {
		action auth.Action
		stream auth.Stream
		want   bool
	}{
		{auth.StreamPublish, orders, true},
		{auth.StreamSubscribe, orders, true},
		{auth.StreamManage, orders, true},
		{auth.GroupConsume, orders, true},
		{auth.GroupManage, orders, true},
		{auth.TenantManage, orders, false},
		{auth.StreamTrim, orders, true},
		{auth.CacheRead, orders, false},
		{auth.CacheWrite, orders, true},
		{auth.Action("made.up"), orders, false},
		{auth.StreamPublish, auth.Stream{Tenant: "shop", Namespace: "default", Name: "owned"}, true},
		{auth.StreamSubscribe, auth.Stream{Tenant: "shop", Namespace: "default", Name: "owned"}, false},
		{auth.StreamPublish, auth.Stream{Tenant: "other", Namespace: "default", Name: "orders"}, false},
		{auth.StreamPublish, auth.Stream{Tenant: "shop", Namespace: "default"}, false},
		{auth.StreamPublish, auth.Stream{Namespace: "default", Name: "orders"}, false},
		{auth.StreamPublish, auth.Stream{Tenant: "shop", Namespace: "default", Name: long}, false},
	} {
		d, err := p.Decide(t.Context(), tc.action, tc.stream)
		if err != nil || d.Allowed != tc.want {
			t.Errorf("%s on %v: got %v, %v", tc.action, tc.stream, d.Allowed, err)
		}
	}
	unknown := auth.Stream{Tenant: "shop", Namespace: "default", Name: "not-known"}
	d, err := p.Decide(t.Context(), auth.StreamPublish, unknown)
	if d.Allowed || auth.AsUndecided(err) == nil || !errors.Is(err, errUnreachable) {
		t.Errorf("whose stream it is is not known: got %v, %v", d.Allowed, err)
	}
	if _, err := p.DecideEach(t.Context(), auth.StreamSubscribe, []auth.Stream{orders, unknown}); auth.AsUndecided(err) == nil {
		t.Errorf("among others: got %v", err)
	}
	want := []string{
		app + " publish shop/orders", app + " subscribe shop/orders", app + " manage shop/orders",
		app + " subscribe shop/orders cache", app + " read shop/orders cache", app + " publish shop/orders cache",
		app + " publish team/their-name", app + " subscribe team/their-name", app + " publish other/orders",
	}
	if d := cmp.Diff(want, w.api.access); d != "" {
		t.Errorf("questions (-want +got):\n%s", d)
	}
}

func TestDecideCluster(t *testing.T) {
	w := newTestEnv(t)
	for name, allowed := range map[string]string{"admin": "manage", "viewer": "get"} {
		w.api.allowed[name+" "+allowed+" prod/orders-broker"] = true
	}
	for _, tc := range []struct {
		user         string
		look, change bool
	}{{"admin", true, true}, {"viewer", true, false}, {"nobody", false, false}} {
		p := w.principal(w.userToken(tc.user), "shop")
		look, err1 := p.DecideCluster(t.Context(), false)
		change, err2 := p.DecideCluster(t.Context(), true)
		if err := errors.Join(err1, err2); err != nil || look.Allowed != tc.look || change.Allowed != tc.change {
			t.Errorf("%s: got %v, %v, %v", tc.user, look.Allowed, change.Allowed, err)
		}
	}
	none := newTestEnv(t, func(c *Config) { c.Broker, c.BrokerNamespace = "", "" })
	p := none.principal(none.userToken("admin"), "shop")
	if d, err := p.DecideCluster(t.Context(), true); err != nil || d.Allowed {
		t.Errorf("without a FelixBroker: %v, %v", d, err)
	}
}

// A decision is cached until the expiry that it reports, and is shared by all tokens of a user. While the API server is
// down, it is dropped after a period without use.
func TestDecisionCacheExpiry(t *testing.T) {
	log := newLogRecorder()
	w := newTestEnv(t, func(c *Config) { c.Log = log.logger() })
	ask := func() (auth.Decision, error) {
		// Use a new token each time, because projected tokens rotate.
		token := jwtOf(t, map[string]any{"aud": audience, "jti": w.now().String()})
		w.api.set(func() { w.api.users[token] = app })
		u := newUser(authenticationv1.UserInfo{
			Username: app, UID: "uid of " + app, Groups: []string{"system:serviceaccounts"},
			Extra: map[string]authenticationv1.ExtraValue{credentialID: {token}, "pod": {"p"}},
		})
		c := &credential{authenticator: w.Authenticator}
		c.status.Store(&tokenStatus{})
		return (&authorizer{w.Authenticator, u, c}).JudgeStream(t.Context(), auth.StreamPublish, orders)
	}
	step := func(pass time.Duration, allowed bool, asked int) {
		t.Helper()
		w.advance(pass)
		_, before := w.api.reviewCounts()
		d, err := ask()
		_, after := w.api.reviewCounts()
		if err != nil || d.Allowed != allowed || after-before != asked || !d.Until.After(w.now()) {
			t.Fatalf("at %v: got %+v, %v after %d questions, want %v after %d", w.now().Sub(epoch), d, err, after-before, allowed, asked)
		}
	}
	step(0, false, 1)
	if got := log.last(); got != "permission denied by Kubernetes" {
		t.Errorf("the log says %q", got)
	}
	w.api.set(func() { w.api.allowed[app+" publish shop/orders"] = true })
	step(DefaultDenyFor-1, false, 0)
	step(1, true, 1)
	w.api.set(func() { w.api.err = errUnreachable })
	step(DefaultAllowFor-1, true, 0)
	w.advance(DefaultAllowFor + retainFor)
	if _, err := ask(); auth.AsUndecided(err) == nil {
		t.Errorf("got %v, want an error that may be tried again", err)
	}
	w.api.set(func() { w.api.err = nil; clear(w.api.allowed) })
	step(0, false, 1)
	if got := w.access.allowed.Len(); got != 0 {
		t.Errorf("%d withdrawn permissions are remembered", got)
	}
}

// Users that differ in anything except their credential id have different fingerprints.
func TestFingerprint(t *testing.T) {
	base := authenticationv1.UserInfo{Username: "u", UID: "1", Groups: []string{"a", "b"}, Extra: map[string]authenticationv1.ExtraValue{"k": {"v"}}}
	with := func(change func(*authenticationv1.UserInfo)) authenticationv1.UserInfo {
		u := *base.DeepCopy()
		change(&u)
		return u
	}
	same := []authenticationv1.UserInfo{
		with(func(u *authenticationv1.UserInfo) { u.Extra[credentialID] = authenticationv1.ExtraValue{"x"} }),
		with(func(u *authenticationv1.UserInfo) { slices.Reverse(u.Groups) }),
	}
	others := []authenticationv1.UserInfo{
		with(func(u *authenticationv1.UserInfo) { u.Username = "v" }),
		with(func(u *authenticationv1.UserInfo) { u.UID = "2" }),
		with(func(u *authenticationv1.UserInfo) { u.Groups = []string{"ab"} }),
		with(func(u *authenticationv1.UserInfo) { u.Groups = []string{"a"} }),
		with(func(u *authenticationv1.UserInfo) { u.Extra["k"] = authenticationv1.ExtraValue{"w"} }),
		with(func(u *authenticationv1.UserInfo) { u.Extra = nil }),
	}
	for i, u := range same {
		if fingerprint(&u) != fingerprint(&base) {
			t.Errorf("same %d differs", i)
		}
	}
	for i, u := range others {
		if fingerprint(&u) == fingerprint(&base) {
			t.Errorf("other %d is the same", i)
		}
	}
}

// Authorizing a list checks whole namespaces first, and single objects only in namespaces that are denied.
func TestJudgeStreams(t *testing.T) {
	w := newTestEnv(t)
	p := w.principal(w.userToken(app), "shop")
	w.api.allowed[app+" manage shop/"] = true
	w.api.allowed[app+" manage team/b"] = true
	var all []auth.Stream
	for i := range 500 {
		all = append(all, auth.Stream{Tenant: "shop", Namespace: "default", Name: fmt.Sprint(i)})
	}
	all = append(all, auth.Stream{Tenant: "team", Name: "a"}, auth.Stream{Tenant: "team", Name: "b"}, auth.Stream{Tenant: "team"})
	may, err := p.DecideEach(t.Context(), auth.StreamManage, all)
	if err != nil {
		t.Fatal(err)
	}
	for i, ok := range may {
		if want := i < 500 || all[i].Name == "b"; ok != want {
			t.Errorf("%v: got %v", all[i], ok)
		}
	}
	slices.Sort(w.api.access)
	want := []string{app + " manage shop/", app + " manage team/", app + " manage team/a", app + " manage team/b"}
	if d := cmp.Diff(want, w.api.access); d != "" {
		t.Errorf("questions (-want +got):\n%s", d)
	}
	if may, err = p.DecideEach(t.Context(), auth.TenantManage, all[:2]); err != nil || may[0] || may[1] {
		t.Errorf("an action without a verb: %v, %v", may, err)
	}
	if _, err = p.DecideEach(t.Context(), auth.StreamSubscribe, all); !errors.Is(err, auth.ErrTooManyStreams) {
		t.Errorf("got %v", err)
	}
	w.api.set(func() { w.api.err = errUnreachable })
	for _, some := range [][]auth.Stream{{{Tenant: "away", Name: "a"}}, {{Tenant: "team", Name: "c"}}} {
		if _, err = p.DecideEach(t.Context(), auth.StreamManage, some); auth.AsUndecided(err) == nil {
			t.Errorf("got %v", err)
		}
	}
}
