package server

import (
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	goclient "felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

var callStream = wire.StreamRef{TenantID: testTenant, Namespace: "default", Stream: "s"}

// replaceHandler serves a request type with serve until the test ends. The test must not be parallel. Call it
// before start, so that the server has stopped when the handler is restored.
func replaceHandler[M wire.ShardRequest](t *testing.T, serve func(context.Context, *service.Call, M) (wire.Message, error)) {
	installHandler(t, service.TypedHandler[M]{Action: auth.StreamPublish, Serve: serve})
}

func installHandler[M wire.ShardRequest](t *testing.T, h service.TypedHandler[M]) {
	var m M
	entry := service.Handlers[m.MessageType()]
	original := *entry
	t.Cleanup(func() { *entry = original })
	*entry = *h.Untyped()
}

func (h *harness) goClient(transport goclient.Transport) *goclient.Client {
	h.t.Helper()
	pair, err := certificates()
	testkit.Must(h.t, err)
	roots := x509.NewCertPool()
	roots.AddCert(pair.Leaf)
	c, err := goclient.Dial(h.t.Context(), goclient.Config{
		Addrs: []string{h.server.Addr().String()}, Transport: transport, Tenant: testTenant, Token: "good", RootCAs: roots,
		DialTimeout: testWait, DialStagger: testWait, RequestTimeout: testWait, IdleTimeout: testWait, SilenceTimeout: testWait,
	})
	testkit.Must(h.t, err)
	h.t.Cleanup(func() { _ = c.Close() })
	return c
}

func (h *harness) placeCallStream(p stream.Place) {
	h.dir.mu.Lock()
	defer h.dir.mu.Unlock()
	h.dir.streams[streamName("s")] = stream.NewStream(streamName("s"), "1", stream.Quorum, wire.RoutingModulo, []stream.Place{p})
}

func echoKey(_ context.Context, _ *service.Call, m *wire.StateGet) (wire.Message, error) {
	return &wire.StateValue{RequestID: m.RequestID, Value: []byte(m.Key)}, nil
}

func wantEcho(t *testing.T, c *goclient.Client, key string) {
	t.Helper()
	m, err := c.Request(t.Context(), &wire.StateGet{StreamRef: callStream, Key: key}, nil)
	if v, ok := m.(*wire.StateValue); !ok || string(v.Value) != key {
		t.Errorf("got %T, %v", m, err)
	}
}

func TestMultiplexedRequestsRunConcurrently(t *testing.T) {
	const n = 200
	var arrived sync.WaitGroup
	replaceHandler(t, func(ctx context.Context, c *service.Call, m *wire.StateGet) (wire.Message, error) {
		arrived.Done()
		arrived.Wait()
		return echoKey(ctx, c, m)
	})
	h := start(t, nil)
	h.memory("s", 1, nil)
	for _, transport := range []goclient.Transport{goclient.TransportQUIC, goclient.TransportTCP} {
		c := h.goClient(transport)
		arrived.Add(n)
		var callers sync.WaitGroup
		for i := range n {
			callers.Go(func() { wantEcho(t, c, strconv.Itoa(i)+string(make([]byte, 50*i))) })
		}
		callers.Wait()
	}
	testkit.Eventually(t, "the budgets are released", func() bool {
		return h.server.svc.Requests.InFlight.Idle() && h.server.svc.Requests.Unread.Idle()
	})
}

func TestShardRequestErrorsKeepTheStreamOpen(t *testing.T) {
	replaceHandler(t, echoKey)
	h := start(t, nil)
	c := h.dial()
	k := c.authed()
	k.send(&wire.StateGet{StreamRef: callStream})
	k.wantError(wire.CodeNotFound)
	h.memory("s", 1, nil)
	k.send(&wire.StateGet{StreamRef: callStream, Shard: new(uint32(1))})
	k.wantError(wire.CodeInvalidRequest)
	k.send(&wire.StateGet{StreamRef: callStream, Key: "k", RequestID: 4})
	k.want(&wire.StateValue{RequestID: 4, Value: []byte("k")})

	k = c.authedAs("reader", allFlags, allFeatures)
	k.send(&wire.StateGet{StreamRef: callStream})
	k.wantError(wire.CodeForbidden)
	k.alive()

	goClient := h.goClient(goclient.TransportTCP)
	_, err := goClient.Request(t.Context(), &wire.StateGet{StreamRef: callStream, Key: "\xff"}, nil)
	if e, ok := errors.AsType[*goclient.Error](err); !ok || e.Code != wire.CodeInvalidRequest {
		t.Errorf("invalid UTF-8: %v", err)
	}
	wantEcho(t, goClient, "k")
}

func TestShardRequestWaitsForALeader(t *testing.T) {
	var attempts atomic.Int32
	replaceHandler(t, func(context.Context, *service.Call, *wire.Commit) (wire.Message, error) {
		if attempts.Add(1) == 1 {
			return nil, stream.ErrNotLeader
		}
		return &wire.CommitOK{Offset: 9}, nil
	})
	h := start(t, nil)
	shard := shardsOf(h.memory("s", 1, nil))[0]
	h.placeCallStream(&fakePlace{here: []*stream.Shard{nil, shard, nil, shard}})
	k := h.dial().authed()
	k.send(&wire.Commit{StreamRef: callStream})
	k.want(&wire.CommitOK{Offset: 9})
}

func TestShardRequestsReachTheLeader(t *testing.T) {
	replaceHandler(t, echoKey)
	leader := start(t, nil)
	leader.memory("s", 1, nil)
	addr := leader.server.Addr().String()
	upstream := leader.goClient(goclient.TransportTCP)
	var forwarded atomic.Int32
	h := start(t, func(cfg *Config) {
		cfg.Forward = func(ctx context.Context, m wire.ShardRequest, o *wire.Origin) (wire.Message, error) {
			forwarded.Add(1)
			return upstream.Request(ctx, m, o)
		}
	})
	h.placeCallStream(&fakePlace{elsewhere: stream.Elsewhere{NodeID: "b", Addr: addr}})
	k := h.dial().authed()
	k.send(&wire.StateGet{StreamRef: callStream})
	k.want(&wire.NotLeader{NodeID: "b", Addr: addr})
	wantEcho(t, h.goClient(goclient.TransportQUIC), "redirected")

	k = h.dial().authedAs("good", allFlags, allFeatures&^wire.FeatureRedirect)
	k.send(&wire.StateGet{StreamRef: callStream, Key: "k", RequestID: 4})
	k.want(&wire.StateValue{RequestID: 4, Value: []byte("k")})
	h.placeCallStream(&fakePlace{elsewhere: stream.Elsewhere{NodeID: "b", Addr: h.server.Addr().String()}})
	wantEcho(t, h.goClient(goclient.TransportTCP), "shared address")
	if n := forwarded.Load(); n != 2 {
		t.Errorf("forwarded %d requests, want 2", n)
	}
}

func TestOnlyReadsAreResentAfterALostConnection(t *testing.T) {
	var reads, writes atomic.Int32
	var h *harness
	disconnect := func() {
		for _, c := range h.server.connections() {
			c.close(closeShutdown, "test")
		}
	}
	replaceHandler(t, func(ctx context.Context, c *service.Call, m *wire.StateGet) (wire.Message, error) {
		if reads.Add(1) == 1 {
			disconnect()
		}
		return echoKey(ctx, c, m)
	})
	replaceHandler(t, func(_ context.Context, _ *service.Call, _ *wire.Commit) (wire.Message, error) {
		if writes.Add(1) == 1 {
			disconnect()
		}
		return nil, context.DeadlineExceeded
	})
	h = start(t, nil)
	h.memory("s", 1, nil)
	c := h.goClient(goclient.TransportQUIC)
	wantEcho(t, c, "k")
	for i := range int32(2) {
		_, err := c.Request(t.Context(), &wire.Commit{StreamRef: callStream}, nil)
		if !errors.Is(err, goclient.ErrOutcomeUnknown) || errors.Is(err, goclient.ErrRetryable) || writes.Load() != i+1 {
			t.Errorf("write %d: %d attempts, %v", i, writes.Load(), err)
		}
	}
}

func TestFullRequestBudgetRejectsWithoutServing(t *testing.T) {
	replaceHandler(t, echoKey)
	h := start(t, func(cfg *Config) { cfg.PublishIngressWait = time.Millisecond })
	h.memory("s", 1, nil)
	k := h.dial().authed()
	for _, b := range []*service.Budget{&h.server.svc.Requests.InFlight, &h.server.svc.Requests.Unread} {
		b.TryAcquire(service.RequestBytes)
		k.send(&wire.StateGet{StreamRef: callStream, Key: string(make([]byte, service.RequestOverhead))})
		k.wantError(wire.CodeOverloaded)
		b.Release(service.RequestBytes)
	}
	k.send(&wire.StateGet{StreamRef: callStream, Key: "k"})
	k.want(&wire.StateValue{Value: []byte("k")})
}

func TestLongPollsEndWithTheirCallerOrADrain(t *testing.T) {
	started, ended := make(chan struct{}, 1), make(chan error, 1)
	replaceHandler(t, func(ctx context.Context, _ *service.Call, _ *wire.GroupPoll) (wire.Message, error) {
		started <- struct{}{}
		<-ctx.Done()
		ended <- ctx.Err()
		return &wire.CacheOK{}, nil
	})
	tokens := newFakeAuth()
	tokens.tokens["good"] = auth.NewPrincipal("alice", testTenant, []string{"stream.publish:*"})
	h := start(t, func(cfg *Config) { cfg.Auth = tokens })
	h.memory("s", 1, nil)
	poll := &wire.GroupPoll{GroupRef: wire.GroupRef{StreamRef: callStream, Group: "g"}, WaitMS: 30_000}
	c := h.goClient(goclient.TransportTCP)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var caller sync.WaitGroup
	defer caller.Wait()
	stopped, drained := h.dial().authed(), h.dial().authed()
	for i, tt := range []struct{ begin, end func() }{
		{func() { caller.Go(func() { _, _ = c.Request(ctx, poll, nil) }) }, cancel},
		{func() { stopped.send(poll) }, func() { stopped.s.CancelRead(0) }},
		{func() { drained.send(poll) }, func() { testkit.Must(t, h.server.Drain(t.Context())) }},
	} {
		tt.begin()
		<-started
		tt.end()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("poll %d ended with %v", i, err)
		}
	}
}

func TestExpiredTokenEndsAMultiplexedStreamBeforeTheNextWrite(t *testing.T) {
	var writes, now atomic.Int64
	replaceHandler(t, func(context.Context, *service.Call, *wire.Commit) (wire.Message, error) {
		writes.Add(1)
		return &wire.CommitOK{}, nil
	})
	a := newFakeAuth()
	a.tokens["good"] = a.tokens["good"].WithLifetime(auth.Lifetime{Until: time.Unix(1, 0), Now: func() time.Time { return time.Unix(now.Load(), 0) }})
	h := start(t, func(cfg *Config) { cfg.Auth = a })
	h.memory("s", 1, nil)
	c := h.goClient(goclient.TransportQUIC)
	_, err := c.Request(t.Context(), &wire.Commit{StreamRef: callStream}, nil)
	testkit.Must(t, err)
	now.Store(1)
	h.server.svc.CheckCredentials()
	_, err = c.Request(t.Context(), &wire.Commit{StreamRef: callStream}, nil)
	if e, ok := errors.AsType[*goclient.Error](err); !ok || e.Reason != wire.ReasonTokenExpired || writes.Load() != 1 {
		t.Errorf("%d writes, %v", writes.Load(), err)
	}
}

func TestWithheldPollReleasesItsClaims(t *testing.T) {
	records := []wire.GroupRecord{{Offset: 7, Attempts: 2, Payload: make([]byte, service.RequestOverhead)}}
	replaceHandler(t, func(_ context.Context, _ *service.Call, m *wire.GroupPoll) (wire.Message, error) {
		if m.Packed {
			return &wire.GroupRecords{Packed: wire.PackGroupRecords(records)}, nil
		}
		return &wire.GroupRecords{Records: records}, nil
	})
	var settled atomic.Pointer[wire.GroupSettle]
	replaceHandler(t, func(_ context.Context, _ *service.Call, m *wire.GroupSettle) (wire.Message, error) {
		settled.Store(m)
		return &wire.GroupSettled{}, nil
	})
	tokens := newFakeAuth()
	tokens.tokens["good"] = auth.NewPrincipal("alice", testTenant, []string{"stream.publish:*"})
	leader := start(t, func(cfg *Config) { cfg.Auth = tokens })
	leader.memory("s", 1, nil)
	upstream := leader.goClient(goclient.TransportTCP)
	relay := start(t, func(cfg *Config) { cfg.Auth, cfg.RelayID, cfg.Forward = tokens, "relay", upstream.Request })
	group := wire.GroupRef{StreamRef: callStream, Group: "g"}
	want := []wire.GroupRange{{Action: wire.GroupActionRelease, Offset: 7, Count: 1, Attempts: 2}}
	for _, h := range []*harness{leader, relay} {
		k := h.dial().authed()
		h.server.svc.Requests.Unread.TryAcquire(service.RequestBytes)
		for _, packed := range []bool{false, true} {
			k.send(&wire.GroupPoll{GroupRef: group, Packed: packed})
			k.wantError(wire.CodeOverloaded)
			if m := settled.Swap(nil); m == nil || m.GroupRef != group || !slices.Equal(m.Ranges, want) {
				t.Errorf("relay %t, packed %t: settled %+v", h == relay, packed, m)
			}
		}
		h.server.svc.Requests.Unread.Release(service.RequestBytes)
	}
}
