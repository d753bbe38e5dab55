package server

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// fakeAuthorizer allows what a test says, for a minute each.
type fakeAuthorizer struct {
	mu      sync.Mutex
	allowed map[string]bool // "action tenant/namespace/name"
	err     error
	asked   int
}

func newFakeAuthorizer(allowed ...string) *fakeAuthorizer {
	j := &fakeAuthorizer{allowed: map[string]bool{}}
	for _, a := range allowed {
		j.allowed[a] = true
	}
	return j
}

func (j *fakeAuthorizer) JudgeStream(_ context.Context, action auth.Action, s auth.Stream) (auth.Decision, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.asked++
	if j.err != nil {
		return auth.Decision{}, j.err
	}
	return auth.Decision{Allowed: j.allowed[string(action)+" "+s.Tenant+"/"+s.Namespace+"/"+s.Name], Until: time.Now().Add(time.Minute)}, nil
}

func (j *fakeAuthorizer) JudgeStreams(context.Context, auth.Action, []auth.Stream) ([]bool, error) {
	return nil, errors.New("not asked by a server")
}

func (j *fakeAuthorizer) JudgeCluster(context.Context, bool) (auth.Decision, error) {
	return auth.Decision{}, errors.New("not asked by a server")
}

func (j *fakeAuthorizer) set(do func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	do()
}

func (j *fakeAuthorizer) questions() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.asked
}

var errAway = &auth.UndecidedError{What: "permission", RetryAfter: time.Second, Err: errors.New("api server away")}

const (
	publishS   = "stream.publish t1/default/s"
	subscribeS = "stream.subscribe t1/default/s"
)

// judged starts a server with the stream "s" and a client whose permissions are an authorizer's.
func judged(t *testing.T, home string, allowed ...string) (*harness, *fakeAuthorizer, *client) {
	t.Helper()
	j := newFakeAuthorizer(allowed...)
	h := start(t, func(c *Config) {
		a, ok := c.Auth.(*fakeAuth)
		if !ok {
			t.Fatal("no fake")
		}
		a.tokens["kube"] = auth.NewJudged("system:serviceaccount:shop:app", testTenant, home, j)
	})
	h.memory("s", 1, nil)
	return h, j, h.dial()
}

func (c *client) authedJudged() *control {
	c.t.Helper()
	return c.authedAs("kube", allFlags, allFeatures)
}

// reviewAll asks again for all grants, as if their time were over.
func (h *harness) reviewAll() {
	h.server.svc.RefreshGrants(context.Background(), time.Now().Add(time.Hour))
}

func (h *harness) grantCount() int { return h.server.svc.Usage().Grants }

func (k *control) wantAck(id uint64, code wire.Code) {
	k.t.Helper()
	k.publish(publish(id, "s", "x"))
	a := k.ack()
	if a.RequestID != id || a.OK != (code == 0) || a.Code != code {
		k.t.Fatalf("got %+v, want code %v", a, code)
	}
}

// An authorizer is asked for the first publish to a stream, and for no other, also when streams
// come and go.
func TestAuthorizerIsCalledOncePerStream(t *testing.T) {
	h, j, c := judged(t, "", publishS)
	k := c.authedJudged()
	for id := range uint64(5) {
		k.wantAck(id, 0)
		h.memory("other", 1, nil) // another generation of the directory
		h.remove("other")
	}
	if n := j.questions(); n != 1 {
		t.Errorf("%d questions, want 1", n)
	}
	if n := h.grantCount(); n != 1 {
		t.Errorf("%d permits, want 1", n)
	}
	k.fin()
	testkit.Eventually(t, "the session's permit to be given back", func() bool { return h.grantCount() == 0 })

	j.set(func() { clear(j.allowed) })
	k = c.authedJudged()
	k.wantAck(1, wire.CodeForbidden)
	k.send(&wire.Subscribe{TenantID: testTenant, Namespace: "default", Stream: "s"})
	k.wantError(wire.CodeForbidden)
	if n := h.grantCount(); n != 0 {
		t.Errorf("%d permits of what is not allowed", n)
	}
}

// Who is unknown while the authorizer cannot be asked is told to come again, and the
// authorizer is not asked for each of his publishes.
func TestUndecidedIsRetryable(t *testing.T) {
	h, j, c := judged(t, "", publishS)
	j.set(func() { j.err = errAway })
	k := c.authedJudged()
	begin := time.Now()
	for id := range uint64(3) {
		k.publish(publish(id, "s", "x"))
		if a := k.ack(); a.OK || a.Code != wire.CodeShardUnavailable || a.Retry != wire.RetryAfter || a.RetryAfterMS != 1000 {
			t.Errorf("got %+v", a)
		}
	}
	k.send(&wire.Subscribe{TenantID: testTenant, Namespace: "default", Stream: "s"})
	if m := k.wantError(wire.CodeShardUnavailable); m.Retry != wire.RetryAfter.String() {
		t.Errorf("got %+v", m)
	}
	if n := j.questions(); n != 2 && time.Since(begin) < time.Second {
		t.Errorf("%d calls to the authorizer, want one for each of the two permissions", n)
	}
	j.set(func() { j.err = nil })
	c.authedJudged().wantAck(1, 0)
	if n := h.grantCount(); n != 1 {
		t.Errorf("%d permits, want 1", n)
	}
}

// Who is at work goes on while the authorizer cannot be asked, and not when it says no: a
// publisher is refused, a subscription reset, so that its client hears why.
func TestPermissionIsWithdrawn(t *testing.T) {
	h, j, c := judged(t, "", publishS, subscribeS)
	k := c.authedJudged()
	k.wantAck(1, 0)
	k.send(&wire.Subscribe{TenantID: testTenant, Namespace: "default", Stream: "s"})
	if m := k.message(); m.MessageType() != "subscribed" {
		t.Fatalf("got %+v", m)
	}
	events := c.acceptEvents()
	// The subscription's comes after its answer.
	testkit.Eventually(t, "two permits", func() bool { return h.grantCount() == 2 })

	j.set(func() { j.err = errAway })
	h.reviewAll()
	k.wantAck(2, 0)
	j.set(func() { j.err = nil })
	h.reviewAll()
	k.wantAck(3, 0)
	if n := h.grantCount(); n != 2 {
		t.Fatalf("%d permits, want 2", n)
	}

	j.set(func() { clear(j.allowed) })
	h.reviewAll()
	k.wantAck(4, wire.CodeForbidden)
	if code := events.resetCode(); code != 1 {
		t.Errorf("reset with %d, want 1", code)
	}
	testkit.Eventually(t, "the end to be counted", func() bool {
		return testutil.ToFloat64(h.server.cfg.Metrics.Subscriptions.Ended.With(metrics.EndForbidden)) == 1
	})
	if n := testutil.ToFloat64(h.server.cfg.Metrics.Kubernetes.Withdrawn); n != 2 {
		t.Errorf("%v withdrawals were counted, want 2", n)
	}
	if n := h.grantCount(); n != 0 {
		t.Errorf("%d permits are left", n)
	}
	// It may be given back.
	j.set(func() { j.allowed[publishS] = true })
	k.wantAck(5, 0)
}

// A subscription's grant lives as long as it does, not as long as the control stream.
func TestSubscriptionGrant(t *testing.T) {
	h, _, c := judged(t, "", subscribeS)
	k := c.authedJudged()
	k.send(&wire.Subscribe{TenantID: testTenant, Namespace: "default", Stream: "s"})
	if m := k.message(); m.MessageType() != "subscribed" {
		t.Fatalf("got %+v", m)
	}
	events := c.acceptEvents()
	k.fin()
	k.wantEnd()
	if n := h.grantCount(); n != 1 {
		t.Fatalf("%d permits, want 1", n)
	}
	events.s.CancelRead(0)
	testkit.Eventually(t, "the permit to be given back", func() bool { return h.grantCount() == 0 })
}

// Outside its home tenant, a principal needs a permission on a stream to learn whether it exists.
func TestDescribePermissions(t *testing.T) {
	for name, tc := range map[string]struct {
		home    string
		allowed []string
		err     error
		want    wire.Code // 0 if the stream is described
	}{
		"at home":          {testTenant, nil, nil, 0},
		"a reader":         {"else", []string{subscribeS}, nil, 0},
		"a publisher":      {"else", []string{publishS}, nil, 0},
		"a stranger":       {"else", nil, nil, wire.CodeForbidden},
		"nobody can say":   {"else", nil, errAway, wire.CodeShardUnavailable},
		"another's reader": {"else", []string{"stream.subscribe t1/default/other"}, nil, wire.CodeForbidden},
	} {
		t.Run(name, func(t *testing.T) {
			_, j, c := judged(t, tc.home, tc.allowed...)
			j.set(func() { j.err = tc.err })
			k := c.authedJudged()
			k.send(&wire.StreamShards{TenantID: testTenant, Namespace: "default", Stream: "s"})
			if tc.want != 0 {
				k.wantError(tc.want)
				return
			}
			k.want(&wire.StreamShardsView{Shards: 1, Routing: wire.RoutingModulo})
		})
	}
}

func TestCancelledTokenCheckIsNotCounted(t *testing.T) {
	h := start(t, func(c *Config) { c.Auth = brokenAuth{context.Canceled} })
	k := h.dial().open()
	k.send(&wire.Auth{TenantID: testTenant, Token: "x", ClientFlags: new(allFlags), ClientFeatures: allFeatures})
	k.want(&wire.ErrorMsg{Message: "the token could not be checked", Code: "internal", Retry: wire.RetryNow.String()})
	if got := testutil.ToFloat64(h.server.cfg.Metrics.Sessions.Auth.With(metrics.AuthUndecided)); got != 0 {
		t.Errorf("undecided token checks: got %v, want 0", got)
	}
}

// A token that could not be checked is rejected with a retryable error.
func TestUndecidedToken(t *testing.T) {
	h := start(t, func(c *Config) {
		c.Auth = brokenAuth{&auth.UndecidedError{What: "token", RetryAfter: time.Second, Err: errors.New("away")}}
	})
	k := h.dial().open()
	k.send(&wire.Auth{TenantID: testTenant, Token: "x", ClientFlags: new(allFlags), ClientFeatures: allFeatures})
	k.want(&wire.ErrorMsg{
		Message: "the token could not be checked", Code: "internal", Retry: "retry_after", Detail: &wire.ErrorDetail{RetryAfterMS: 1000},
	})
	k.wantEnd()
	if n := testutil.ToFloat64(h.server.cfg.Metrics.Sessions.Auth.With(metrics.AuthUndecided)); n != 1 {
		t.Errorf("counted %v times", n)
	}
}

type brokenAuth struct{ err error }

func (b brokenAuth) Verify(context.Context, string, string) (*auth.Principal, error) {
	return nil, b.err
}
