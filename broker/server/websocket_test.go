package server

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/internal/protocol/wsapi"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

const socketStreams = "/v1/streams/t1/default/"

// socketClient is one WebSocket. As a protocolClient, it authenticates for the tenant of its first request.
type socketClient struct {
	*wstest.Client
	t     *testing.T
	token string // empty once it has been sent
}

func dialSocket(h *harness, header http.Header) (*wstest.Client, error) {
	c, err := wstest.Dial(h.t.Context(), ws.Dialer{NetDial: h.clientHost.DialContext}, "ws://"+h.server.HTTPAddr().String(), header)
	if err == nil {
		h.t.Cleanup(c.Close)
	}
	return c, err
}

func openSocket(h *harness, token string) *socketClient {
	c, err := dialSocket(h, nil)
	testkit.Must(h.t, err)
	return &socketClient{c, h.t, token}
}

func newSocketClient(h *harness, token string) protocolClient { return openSocket(h, token) }

func (c *socketClient) outcome(end wstest.End) outcome {
	if end.Status == 0 {
		_, end = c.AwaitClose()
	}
	return outcome{end.Error.Code, end.Error.Detail.Reason}
}

func (c *socketClient) start(op string, n stream.Name, resource, body string) *wstest.Call {
	if c.token != "" {
		c.Start(wstest.Request{Op: "auth", Tenant: n.Tenant, Token: c.token})
		c.token = ""
	}
	return c.Start(wstest.Request{Op: op, Path: "/v1/streams/" + n.String() + resource, Body: []byte(body)})
}

func (c *socketClient) publish(n stream.Name, payload string) outcome {
	_, end := c.start("POST", n, "/records", payload).Wait()
	return c.outcome(end)
}

func (c *socketClient) read(n stream.Name) outcome {
	_, end := c.start("GET", n, "/records", "").Wait()
	return c.outcome(end)
}

func (c *socketClient) subscribe(n stream.Name) (outcome, <-chan struct{}) {
	call := c.start("GET", n, "/events", "")
	if _, err := call.Read(make([]byte, 1)); err == nil {
		return success, untilEnd(call)
	}
	_, end := call.Wait()
	return c.outcome(end), nil
}

func (c *socketClient) events(path string, credit int, startID string) *eventClient {
	c.t.Helper()
	call := c.Start(wstest.Request{Op: "GET", Path: socketStreams + path, Credit: credit})
	events := &eventClient{ssetest.NewReader(call), call, c.t}
	events.want("start", "shards", startID)
	return events
}

func (c *socketClient) wantEnd(call *wstest.Call, status int, want string) {
	c.t.Helper()
	if body, end := call.Wait(); end.Status != status || !strings.Contains(fmt.Sprint(body, end), want) {
		c.t.Errorf("got %.200q, %+v; want %d with %q", body, end, status, want)
	}
}

func (c *socketClient) post(name, payload string) *wstest.Call {
	return c.start("POST", streamName(name), "/records", payload)
}

func (c *socketClient) wantClose(code int, want string) {
	c.t.Helper()
	if got, cause := c.AwaitClose(); got != code || !strings.Contains(fmt.Sprint(cause), want) {
		c.t.Errorf("closed with %d, %+v; want %d with %q", got, cause, code, want)
	}
}

// withSockets runs a test in simulated time, with the stream "s". Afterwards every connection must have been released.
func withSockets(t *testing.T, out egress.Config, test func(*testing.T, *harness), change ...func(*Config)) {
	simulate(t, func(t *testing.T) {
		h := startWith(t, out, func(c *Config) {
			c.HTTP = &HTTP{Listen: "127.0.0.1:0", Plaintext: true, AllowedOrigins: []string{"https://app.example.com"}}
			for _, f := range change {
				f(c)
			}
		})
		h.memory("s", 1, nil)
		test(t, h)
		h.stop()
		if len(h.server.svc.Conns()) != 0 || h.server.svc.Usage() != (service.Usage{}) {
			t.Error("a connection or a budget was not released")
		}
	})
}

func authedSocket(h *harness, token string) *socketClient {
	c := openSocket(h, "")
	if end := c.Authenticate(testTenant, token); end.Status != http.StatusOK {
		h.t.Fatalf("auth: %+v", end)
	}
	return c
}

func TestWebSocketChecksTheOrigin(t *testing.T) {
	withSockets(t, egress.Config{}, func(t *testing.T, h *harness) {
		host := h.server.HTTPAddr().String()
		for origin, allowed := range map[string]bool{
			"https://app.example.com": true, "http://" + host: true, "https://" + host: true,
			"https://other.example.com": false, "http://app.example.com": false, "null": false, "http://" + host + "0": false,
		} {
			_, err := dialSocket(h, http.Header{"Origin": {origin}})
			if allowed && err != nil || !allowed && !errors.Is(err, ws.StatusError(http.StatusForbidden)) {
				t.Errorf("origin %s: %v", origin, err)
			}
		}
	})
}

func TestWebSocketRequiresATokenFirstAndInTime(t *testing.T) {
	withSockets(t, egress.Config{}, func(t *testing.T, h *harness) {
		openSocket(h, "").wantClose(1008, "did not authenticate")
		withCookie, err := dialSocket(h, http.Header{"Cookie": {"felix_token=reader"}, "Authorization": {"Bearer good"}})
		testkit.Must(t, err)
		c := &socketClient{withCookie, t, ""}
		c.start("GET", streamS, "/records", "")
		c.wantClose(1008, "first message")
	})
}

func TestWebSocketClosesAfterAMalformedMessage(t *testing.T) {
	withSockets(t, egress.Config{}, func(_ *testing.T, h *harness) {
		text := func(s string) ws.Frame { return ws.NewTextFrame([]byte(s)) }
		for _, frame := range []ws.Frame{
			text(""), text("[]"), text(`{"op":"ping"}`), text(`{"id":9,"op":"other"}`), text(`{"id":9,"op":"ping","x":1}`),
			text(`{"id":9,"op":"GET"}`), text(`{"id":9,"op":"credit","credit":-1}`), text(`{"id":2,"op":"ping"}`),
			text(`{"id":9,"op":"auth","token":"` + strings.Repeat("x", wsapi.MaxLine) + `"}`), ws.NewFrame(ws.OpContinuation, true, nil),
		} {
			c := authedSocket(h, "good")
			c.events("s/events", 0, "0") // has the id 2
			c.SendFrame(frame)
			c.wantClose(1002, "malformed_message")
		}
	})
}

func TestWebSocketSurvivesRejectedRequests(t *testing.T) {
	withSockets(t, egress.Config{}, func(_ *testing.T, h *harness) {
		foreign(h)
		c := authedSocket(h, "good")
		for path, status := range map[string]int{
			"/v1/websocket": 400, "/other": 404, "//host/v1": 400, socketStreams + "../s/records": 400, socketStreams + "%zz/records": 400,
			socketStreams + "s/events?from=9": 416, socketStreams + "none/events": 404, "/v1/streams/t2/default/s/records": 403,
		} {
			c.wantEnd(c.Start(wstest.Request{Op: "GET", Path: path}), status, "")
		}
		c.wantEnd(c.post("s", strings.Repeat("x", wsapi.MaxMessage)), 413, "too_large")
		first := c.events("s/events", 0, "0")
		c.events("s/events", 0, "0")
		third := c.Start(wstest.Request{Op: "GET", Path: socketStreams + "s/events"})
		c.wantEnd(third, 429, "limit of 2 subscriptions")
		c.wantEnd(c.post("s", "a"), 200, `"offset":0`)
		first.want("", "a", "1")
	}, func(c *Config) { c.MaxSubscriptions = 2 })
}

func TestWebSocketPipelinesPublishesInOrderUpToALimit(t *testing.T) {
	withSockets(t, egress.Config{}, func(_ *testing.T, h *harness) {
		held, c := h.held("held"), authedSocket(h, "good")
		var calls []*wstest.Call
		for range 128 {
			calls = append(calls, c.post("held", "x"))
		}
		c.wantEnd(c.post("held", "x"), 429, "request_queue_full")
		c.wantEnd(c.Start(wstest.Request{Op: "ping"}), 200, "")
		held.release()
		for i, call := range calls {
			c.wantEnd(call, 200, fmt.Sprintf(`"offset":%d,`, i))
		}
		c.wantEnd(c.post("held", "x"), 200, `"offset":128,`)
	})
}

func TestWebSocketSubscriptionWithoutCreditBlocksNoOther(t *testing.T) {
	withSockets(t, egress.Config{SlowConsumerTimeout: time.Minute}, func(t *testing.T, h *harness) {
		c, large := authedSocket(h, "good"), strings.Repeat("x", 300<<10)
		paused, live := c.events("s/events", 100, "0"), c.events("s/events", 100, "0")
		abandoned := c.Start(wstest.Request{Op: "GET", Path: socketStreams + "s/events?from=0", Credit: 100})
		for i := range 3 {
			c.wantEnd(c.post("s", large), 200, "")
			live.want("", large, fmt.Sprint(i+1))
		}
		for i := range 3 {
			paused.want("", large, fmt.Sprint(i+1))
		}
		if body, end := abandoned.Wait(); end.Status != 200 || len(body) > 100+wsapi.MaxData {
			t.Errorf("without credit: %d bytes, %+v", len(body), end)
		}
		testkit.Must(t, paused.Close())
		if e, err := paused.Next(); !errors.Is(err, io.EOF) {
			t.Errorf("after cancel: %+v, %v", e, err)
		}
		c.wantEnd(c.post("s", "last"), 200, "")
		live.want("", "last", "4")
	})
}

func TestWebSocketRenewsItsToken(t *testing.T) {
	withSockets(t, egress.Config{}, func(_ *testing.T, h *harness) {
		for token, lifetime := range map[string]time.Duration{"first": 5 * time.Second, "second": time.Minute} {
			h.auth.tokens[token] = h.auth.tokens["good"].WithLifetime(auth.Lifetime{Until: time.Now().Add(lifetime), Now: time.Now})
		}
		h.auth.tokens["other"] = auth.NewPrincipal("other", testTenant, []string{"stream.subscribe:*"})
		c := authedSocket(h, "first")
		events := c.events("s/events", 0, "0")
		for token, status := range map[string]int{"forged": 401, "other": 403, "second": 200} {
			c.wantEnd(c.Start(wstest.Request{Op: "auth", Tenant: testTenant, Token: token}), status, "")
		}
		time.Sleep(50 * time.Second)
		c.wantEnd(c.post("s", "a"), 200, "")
		events.want("", "a", "1")
		c.wantClose(1008, "token_expired")
	})
}

func TestWebSocketClosesOnlyIfPingsAreUnanswered(t *testing.T) {
	withSockets(t, egress.Config{}, func(t *testing.T, h *harness) {
		live := authedSocket(h, "good")
		dialer := ws.Dialer{NetDial: h.clientHost.DialContext, Protocols: []string{wsapi.Subprotocol}}
		mute, _, _, err := dialer.Dial(t.Context(), "ws://"+h.server.HTTPAddr().String()+"/v1/websocket")
		testkit.Must(t, err)
		defer mute.Close()
		testkit.Must(t, ws.WriteFrame(mute, ws.MaskFrame(ws.NewTextFrame([]byte(`{"id":1,"op":"auth","tenant":"t1","token":"good"}`)))))
		time.Sleep(3 * h.server.cfg.IdleTimeout)
		if n := len(h.server.svc.Conns()); n != 1 {
			t.Errorf("%d connections are open, want 1", n)
		}
		live.wantEnd(live.post("s", "a"), 200, "")
	})
}

func TestWebSocketDeliversCommittedRecordsBeforeShutdown(t *testing.T) {
	withSockets(t, egress.Config{}, func(_ *testing.T, h *harness) {
		c := authedSocket(h, "good")
		events := c.events("s/events", 0, "0")
		c.wantEnd(c.post("s", "last"), 200, "")
		h.stop()
		events.want("", "last", "1")
		events.want("end", "draining", "1")
		c.wantClose(1001, "draining")
	})
}

// This test uses real sockets, whose writes can be partial and whose readers are parked.
func TestWebSocketOverTLS(t *testing.T) {
	t.Parallel()
	f := startHTTPFixture(t, "tls", egress.Config{})
	f.memory("s", 1, nil)
	config := clientTLS().Clone()
	config.NextProtos, config.ServerName = nil, "localhost"
	dial := func() *wstest.Client {
		conn, err := wstest.Dial(t.Context(), ws.Dialer{TLSConfig: config}, "wss://"+f.server.HTTPAddr().String(), nil)
		testkit.Must(t, err)
		t.Cleanup(conn.Close)
		return conn
	}
	conn := dial()
	c, large := &socketClient{conn, t, "good"}, strings.Repeat("x", 2<<20)
	c.wantEnd(c.post("s", large), 200, "")
	a, b := c.events("s/events?from=0", wsapi.MaxCredit, "0"), c.events("s/events?from=0&format=json", wsapi.MaxCredit, "0")
	a.want("", large, "1")
	b.want("", large, "1")
	f.check("GET ../../../websocket", nil, 400, "handshake")
	idle := &socketClient{dial(), t, "good"}
	idle.wantEnd(idle.post("s", "a"), 200, "")
	conn.Close()
	testkit.Eventually(t, "only the idle connection is left", func() bool { return len(f.server.svc.Conns()) == 1 })
	f.stop()
	idle.wantClose(1001, "draining")
	f.awaitNoRequests()
}
