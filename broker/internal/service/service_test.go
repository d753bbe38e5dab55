package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// newSession returns a session of a new service, without any protocol.
func newSession(t *testing.T, cfg Config, p *auth.Principal) *Session {
	t.Helper()
	m, err := metrics.New(nil)
	testkit.Must(t, err)
	cfg.Metrics, cfg.Log, cfg.TenantLimit = m, slog.New(slog.DiscardHandler), func(string) TenantLimit { return TenantLimit{} }
	svc := New(&cfg)
	conn, err := svc.Connect(t.Context(), "client", nil)
	testkit.Must(t, err)
	s := conn.NewSession()
	t.Cleanup(func() {
		s.Close()
		conn.Close()
		svc.Close()
	})
	if e := s.Assume(p); e != nil {
		t.Fatal(e)
	}
	return &s
}

// switchAuthorizer allows every stream for a minute at a time, until denied is set.
type switchAuthorizer struct {
	auth.Judge
	denied atomic.Bool
	calls  atomic.Int32
}

func (a *switchAuthorizer) JudgeStream(context.Context, auth.Action, auth.Stream) (auth.Decision, error) {
	a.calls.Add(1)
	return auth.Decision{Allowed: !a.denied.Load(), Until: time.Now().Add(time.Minute)}, nil
}

func mustGrant(t *testing.T, s *Session, name string) *grant {
	t.Helper()
	g, e := s.publishGrant(stream.Name{Tenant: "t", Namespace: "n", Stream: name})
	if e != nil {
		t.Fatal(e)
	}
	return g
}

func TestSessionGrantsAreBounded(t *testing.T) {
	s := newSession(t, Config{}, auth.NewJudged("u", "t", "", new(switchAuthorizer)))
	first := mustGrant(t, s, "first")
	for i := range maxCachedRoutes {
		mustGrant(t, s, strconv.Itoa(i))
	}
	if len(s.grants) != 1 || s.svc.grants.len() != 1 || first.valid() {
		t.Errorf("%d and %d grants, the first is valid: %v", len(s.grants), s.svc.grants.len(), first.valid())
	}
	if s.Close(); s.svc.grants.len() != 0 {
		t.Error("grants were not released")
	}
}

func TestGrantsAreRefreshedWhenTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := new(switchAuthorizer)
		g := mustGrant(t, newSession(t, Config{}, auth.NewJudged("u", "t", "", a)), "s")
		a.calls.Store(0)
		time.Sleep(time.Minute - time.Second)
		if n := a.calls.Load(); n != 0 {
			t.Errorf("%d calls before the grant expired", n)
		}
		time.Sleep(grantRefreshInterval + time.Second)
		if n := a.calls.Load(); n != 1 || !g.valid() {
			t.Errorf("%d calls, valid: %v", n, g.valid())
		}
		a.denied.Store(true)
		time.Sleep(time.Minute + 2*grantRefreshInterval)
		if g.valid() {
			t.Error("the grant outlived its permission")
		}
	})
}

type cancellingTransport struct{ Transport }

func (cancellingTransport) IsCancellation(err error) bool { return errors.Is(err, context.Canceled) }

func TestClosedConnectionIsNotCountedAsACancellation(t *testing.T) {
	c := &Conn{ctx: t.Context(), Transport: cancellingTransport{}} // a connection's streams end before its context does
	for want, err := range map[metrics.EndReason]error{
		metrics.EndClient:     fmt.Errorf("write: %w", context.Canceled),
		metrics.EndConnection: fmt.Errorf("write: %w", net.ErrClosed),
	} {
		if got := c.endLabel(stream.End{Reason: stream.EndCancelled, Err: err}); got != want {
			t.Errorf("%v: %s, want %s", err, got, want)
		}
	}
}

func TestGroupAndCacheCallsNeedNoProtocol(t *testing.T) {
	upstream := errors.New("forwarded")
	cfg := Config{RelayID: "r", Forward: func(context.Context, wire.ShardRequest, *wire.Origin) (wire.Message, error) { return nil, upstream }}
	s := newSession(t, cfg, auth.NewPrincipal("u", "t", []string{"stream.subscribe:*", "cache.read:*"}))
	cache := wire.CacheRef{TenantID: "t", Namespace: "n", Cache: "c"}
	group := wire.GroupRef{StreamRef: wire.StreamRef{TenantID: "t", Namespace: "n", Stream: "s"}, Group: "g"}
	for m, allowed := range map[wire.ShardRequest]bool{
		&wire.CacheGet{CacheRef: cache, Key: "k"}: true, &wire.CacheDelete{CacheRef: cache, Key: "k"}: false,
		&wire.GroupPoll{GroupRef: group}: true, &wire.GroupDelete{GroupRef: group}: false,
	} {
		c := s.NewCall(Handlers[m.MessageType()], m, 0)
		_, err := c.Admit(nil)
		if err == nil {
			_, err = c.Run(t.Context())
		}
		if allowed && !errors.Is(err, upstream) || !allowed && AsError(err).Code != wire.CodeForbidden || !s.svc.Requests.InFlight.Idle() {
			t.Errorf("%s: %v, with %d bytes in flight", m.MessageType(), err, s.svc.Requests.InFlight.Used())
		}
	}
}

func TestDelegatedSubjectCanBeRecorded(t *testing.T) {
	long := strings.Repeat("x", wire.MaxPublisher)
	for _, own := range []string{"relay", long[:240], long} {
		if got := delegatedSubject(own, long); len(got) > wire.MaxPublisher || !strings.HasPrefix(got, own) {
			t.Errorf("%q became %q", own, got)
		}
	}
	if delegatedSubject("relay", long+"a") == delegatedSubject("relay", long+"b") {
		t.Error("two clients have the same subject")
	}
	if got := delegatedSubject("relay", "alice"); got != "relay for alice" {
		t.Errorf("got %q", got)
	}
}
