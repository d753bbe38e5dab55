package server

import (
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// outcome is the error code and reason of an operation. The zero value is success.
type outcome struct{ code, reason string }

func failure(code wire.Code, reason string) outcome { return outcome{code.String(), reason} }

var (
	success   = outcome{}
	forbidden = failure(wire.CodeForbidden, "")
)

// protocolClient performs operations with one token. To test another protocol, implement it and add it to protocols.
type protocolClient interface {
	publish(name stream.Name, payload string) outcome
	read(stream.Name) outcome
	// subscribe leaves a successful subscription open. ended is closed when the broker ends it.
	subscribe(stream.Name) (_ outcome, ended <-chan struct{})
}

var protocols = map[string]func(h *harness, token string) protocolClient{
	"QUIC": newQUICClient, "TCP": newTCPClient, "HTTP": newHTTPClient, "WebSocket": newSocketClient,
}

// policyFixture is a broker with the stream "s", and one protocol's clients.
type policyFixture struct {
	*harness
	authorizer *fakeAuthorizer // decides for the token "kube"
	as         func(token string) protocolClient
}

func (f *policyFixture) want(got, want outcome) {
	f.t.Helper()
	if got != want {
		f.t.Errorf("got %+v, want %+v", got, want)
	}
}

func (f *policyFixture) wantSubscribe(c protocolClient, name stream.Name, want outcome) <-chan struct{} {
	f.t.Helper()
	got, ended := c.subscribe(name)
	f.want(got, want)
	return ended
}

// wantAll checks a publish, and then a read and a subscription.
func (f *policyFixture) wantAll(token string, name stream.Name, publish, consume outcome) {
	f.t.Helper()
	f.want(f.as(token).publish(name, "x"), publish)
	f.want(f.as(token).read(name), consume)
	f.wantSubscribe(f.as(token), name, consume)
}

func (f *policyFixture) wantEndedAfter(wait time.Duration, ended <-chan struct{}, want bool) {
	f.t.Helper()
	time.Sleep(wait)
	got := false
	select {
	case <-ended:
		got = true
	default:
	}
	if got != want {
		f.t.Errorf("subscription ended: %t, want %t", got, want)
	}
}

var streamS = streamName("s")

var policyCases = []struct {
	name      string
	configure func(*Config)
	run       func(*policyFixture)
}{
	{"invalid token", nil, func(f *policyFixture) {
		rejected := failure(wire.CodeUnauthenticated, "")
		f.wantAll("forged", streamS, rejected, rejected)
	}},
	{"token permissions", nil, func(f *policyFixture) {
		f.memory("open-1", 1, nil)
		f.wantAll("reader", streamS, forbidden, success)
		f.wantAll("writer", streamName("open-1"), success, forbidden)
		f.want(f.as("writer").publish(streamS, "x"), forbidden)
	}},
	{"missing stream is revealed only with permission", nil, func(f *policyFixture) {
		missing := failure(wire.CodeNotFound, "")
		f.wantAll("good", streamName("none"), missing, missing)
		f.wantAll("writer", streamName("none"), forbidden, forbidden)
	}},
	{"token of another tenant", nil, func(f *policyFixture) {
		foreign(f.harness)
		rejected := failure(wire.CodeUnauthenticated, "")
		f.wantAll("any", stream.Name{Tenant: "t2", Namespace: "default", Stream: "s"}, rejected, rejected)
	}},
	{"token expiry", nil, func(f *policyFixture) {
		f.auth.tokens["brief"] = f.auth.tokens["good"].WithLifetime(auth.Lifetime{Until: time.Now().Add(5 * time.Second), Now: time.Now})
		c := f.as("brief")
		ended := f.wantSubscribe(c, streamS, success)
		f.wantEndedAfter(4*time.Second, ended, false)
		f.wantEndedAfter(3*time.Second, ended, true)
		f.want(c.publish(streamS, "x"), failure(wire.CodeUnauthenticated, wire.ReasonTokenExpired))
	}},
	{"external authorizer revokes", nil, func(f *policyFixture) {
		c := f.as("kube")
		f.want(c.publish(streamS, "x"), success)
		ended := f.wantSubscribe(c, streamS, success)
		f.authorizer.set(func() { clear(f.authorizer.allowed) })
		f.wantEndedAfter(70*time.Second, ended, true)
		f.want(c.publish(streamS, "x"), forbidden)
		f.want(c.read(streamS), forbidden)
	}},
	{"external authorizer is unreachable", nil, func(f *policyFixture) {
		ended := f.wantSubscribe(f.as("kube"), streamS, success)
		f.authorizer.set(func() { f.authorizer.err = errAway })
		f.wantEndedAfter(70*time.Second, ended, false)
		retry := failure(wire.CodeShardUnavailable, stream.ReasonNotReady)
		f.wantAll("kube", streamS, retry, retry)
	}},
	{"record size", func(c *Config) { c.MaxRecordBytes = 100 }, func(f *policyFixture) {
		c := f.as("good")
		f.want(c.publish(streamS, strings.Repeat("x", 100)), success)
		f.want(c.publish(streamS, strings.Repeat("x", 101)), failure(wire.CodeInvalidRequest, wire.ReasonTooLarge))
	}},
	{"ingress budget", func(c *Config) { c.IngressBytes, c.ConnectionIngressBytes, c.ShardIngressBytes = 1, 1, 1 }, func(f *policyFixture) {
		stalled := f.held("stalled")
		f.dial().authed().publish(publish(1, "stalled", "x"))
		testkit.Eventually(f.t, "an uncommitted publish", func() bool { return stalled.appended() == 1 })
		c := f.as("good")
		f.want(c.publish(streamS, "x"), failure(wire.CodeOverloaded, "publish_queue_full"))
		stalled.release()
		f.want(c.publish(streamS, "x"), success)
	}},
	// The tenant's limits are used up through one protocol and then checked through all of them.
	{"tenant connections", func(c *Config) { c.TenantLimits.Default.Connections = 1 }, func(f *policyFixture) {
		f.wantSubscribe(f.as("good"), streamS, success)
		for _, connect := range protocols {
			f.want(connect(f.harness, "good").publish(streamS, "x"), failure(wire.CodeLimitExceeded, wire.ReasonTenantConnections))
		}
	}},
	{"tenant subscriptions", func(c *Config) { c.TenantLimits.Default.Subscriptions = 1 }, func(f *policyFixture) {
		f.wantSubscribe(f.as("good"), streamS, success)
		for _, connect := range protocols {
			f.wantSubscribe(connect(f.harness, "good"), streamS, failure(wire.CodeLimitExceeded, wire.ReasonTenantSubscriptions))
		}
	}},
	{"tenant publish rate", func(c *Config) { c.TenantLimits.Default.PublishBytesPerSecond = 100 }, func(f *policyFixture) {
		c := f.as("good")
		f.want(c.publish(streamS, strings.Repeat("x", 1000)), success)
		for _, connect := range protocols {
			f.want(connect(f.harness, "good").publish(streamS, "x"), failure(wire.CodeOverloaded, wire.ReasonTenantPublishRate))
		}
		time.Sleep(10 * time.Second)
		f.want(c.publish(streamS, "x"), success)
	}},
}

func TestEveryProtocolAppliesTheSamePolicy(t *testing.T) {
	for _, tc := range policyCases {
		for protocol, connect := range protocols {
			t.Run(tc.name+"/"+protocol, func(t *testing.T) {
				simulate(t, func(t *testing.T) {
					h := start(t, func(c *Config) {
						if c.HTTP = (&HTTP{Listen: "127.0.0.1:0", Plaintext: true}); tc.configure != nil {
							tc.configure(c)
						}
					})
					h.memory("s", 1, nil)
					f := &policyFixture{h, newFakeAuthorizer(publishS, subscribeS), func(token string) protocolClient { return connect(h, token) }}
					h.auth.tokens["kube"] = auth.NewJudged("app", testTenant, testTenant, f.authorizer)
					tc.run(f)
				})
			})
		}
	}
}
