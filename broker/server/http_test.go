package server

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/ssetest"
)

type httpFixture struct {
	*harness
	transport *http.Transport
	client    *http.Client
	url       string
}

// startHTTPFixture serves "plain", "tls", "h2", or "mounted" on another server.
func startHTTPFixture(t *testing.T, protocol string, out egress.Config, change ...func(*Config)) *httpFixture {
	h := startWith(t, out, func(c *Config) {
		c.HTTP = &HTTP{Listen: "127.0.0.1:0", Plaintext: protocol == "plain"}
		for _, f := range change {
			f(c)
		}
	})
	pair, err := certificates()
	testkit.Must(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(pair.Leaf)
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}, Protocols: new(http.Protocols),
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10},
	}
	transport.Protocols.SetHTTP1(protocol != "h2")
	transport.Protocols.SetHTTP2(protocol == "h2")
	t.Cleanup(transport.CloseIdleConnections)
	base := "https://" + h.server.HTTPAddr().String()
	switch protocol {
	case "plain":
		base = "http://" + h.server.HTTPAddr().String()
	case "mounted":
		other := httptest.NewServer(h.server.HTTPHandler())
		t.Cleanup(other.Close)
		base = other.URL
	}
	return &httpFixture{h, transport, &http.Client{Transport: transport, Timeout: testWait}, base + "/v1/streams/t1/default/"}
}

func eachHTTPProtocol(t *testing.T, out egress.Config, test func(*testing.T, *httpFixture)) {
	t.Parallel()
	for _, protocol := range []string{"plain", "tls", "h2", "mounted"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			test(t, startHTTPFixture(t, protocol, out))
		})
	}
}

// send uses the token "good", unless a header replaces it.
func (f *httpFixture) send(request string, body io.Reader, headers ...string) (int, io.ReadCloser, error) {
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(f.t.Context(), method, f.url+path, body)
	testkit.Must(f.t, err)
	r.Header.Set("Authorization", "Bearer good")
	for _, h := range headers {
		if name, value, ok := strings.Cut(h, ":"); ok {
			r.Header.Set(name, value)
		}
	}
	response, err := f.client.Do(r)
	if err != nil {
		return 0, nil, err
	}
	return response.StatusCode, response.Body, nil
}

func (f *httpFixture) check(request string, body io.Reader, status int, want string, headers ...string) {
	f.t.Helper()
	got, response, err := f.send(request, body, headers...)
	testkit.Must(f.t, err)
	defer response.Close()
	if text, err := io.ReadAll(response); err != nil || got != status || !strings.Contains(string(text), want) {
		f.t.Errorf("%s %v: got %d %.300s, %v; want %d %.300s", request, headers, got, text, err, status, want)
	}
}

func (f *httpFixture) post(payload string) {
	f.t.Helper()
	f.check("POST s/records", strings.NewReader(payload), 200, `"count":1`)
}

type eventClient struct {
	*ssetest.Reader
	io.Closer
	t *testing.T
}

func (f *httpFixture) events(query, startID string, headers ...string) *eventClient {
	f.t.Helper()
	_, body, err := f.send("GET s/events"+query, nil, headers...)
	testkit.Must(f.t, err)
	c := &eventClient{ssetest.NewReader(body), body, f.t}
	c.want("start", "shards", startID)
	return c
}

func (c *eventClient) want(kind, data, id string) {
	c.t.Helper()
	if e, err := c.Next(); err != nil || e.Type != kind || !strings.Contains(e.Data, data) || e.ID != id {
		c.t.Fatalf("got %.200q, %v; want %q with %.50q and id %s", e, err, kind, data, id)
	}
	if kind != "end" {
		return
	}
	if e, err := c.Next(); err != io.EOF { //nolint:errorlint // the body must end cleanly
		c.t.Fatalf("after the end: %+v, %v", e, err)
	}
}

func (f *httpFixture) awaitNoRequests() {
	testkit.Eventually(f.t, "all requests are released", func() bool { return len(f.server.svc.Conns()) == 0 })
}

func TestHTTPRequests(t *testing.T) {
	t.Parallel()
	logs := newLogLines()
	f := startHTTPFixture(t, "plain", egress.Config{}, func(c *Config) { c.MaxRecordBytes, c.Log = 10000, slog.New(logs) })
	f.memory("s", 1, nil)
	const lines, anonymous = "Content-Type:application/x-ndjson; charset=utf-8", "Authorization:"
	large := strings.Repeat("x", 10001)
	for _, c := range []struct {
		request, body, header string
		status                int
		want                  string
	}{
		{"GET s/records", "", "", 200, `{"records":[],"next":0,"end":0}`},
		{"POST s/records", "a\n<b>", "", 200, `{"shard":0,"offset":0,"count":1}`},
		{"POST s/records", "c\r\n\n\xff", lines, 200, `{"shard":0,"offset":1,"count":2}`},
		{"POST s/records", "", "", 200, `"offset":3`},
		{"POST s/records", "\n", lines, 400, "empty"},
		{"POST s/records", large, "", 413, "too_large"},
		{"POST s/records", "a\n" + large, lines, 413, "nothing was written"},
		{"POST s/records", "a", "Content-Encoding:gzip", 415, "invalid_request"},
		{"POST s/records", "a", "Authorization:Bearer reader", 403, "forbidden"},
		{"POST s/records?access_token=good", "a", anonymous, 400, "unknown query parameter"},
		{"POST missing/records", "a", "", 404, "not_found"},
		{"PUT s/records", "a", "", 405, "method_not_allowed"},
		{"GET s/records?limit=1", "", "", 200, `"payload":"a\n<b>"}],"next":1,"end":4}`},
		{"GET s/records?from=2&limit=1", "", "", 200, `"payload_base64":"/w=="}],"next":3`},
		{"GET s/records?from=3&access_token=reader", "", anonymous, 200, `"payload":""}],"next":4`},
		{"GET s/records?from=latest", "", "", 200, `[],"next":4`},
		{"GET s/records?from=5", "", "", 416, `{"reason":"in_future","available":4}`},
		{"GET s/records?limit=0", "", "", 400, "from 1 to 1000"},
		{"GET s/records?shard=1", "", "", 400, "no shard 1"},
		{"GET s/events?from=0,0", "", "", 400, "no shard 1"},
		{"GET s/events?from=5", "", "Accept:text/event-stream", 416, "in_future"},
		{"GET s/events?format=xml", "", "", 400, "text or json"},
		{"GET s/events", "", "Last-Event-ID:x", 400, "event id"},
		{"GET s/events", "", anonymous, 401, "no token"},
		{"GET s/events?access_token=secret", "", anonymous, 401, "unauthenticated"},
		{"GET s/events?access_token=good", "", anonymous, 403, "only stream.read, stream.subscribe or cache.read"},
		{"GET missing/events", "", "Authorization:Bearer writer", 403, "forbidden"},
		{"GET missing/events", "", "Accept:text/event-stream", 404, "not_found"},
		{"GET s/other", "", "", 404, "unknown path"},
	} {
		f.check(c.request, strings.NewReader(c.body), c.status, c.want, c.header)
	}
	f.check("POST s/records", nil, 401, "no token", anonymous, "Cookie:felix_token=good")
	f.check("GET s/records", nil, 200, `"end":4`, anonymous, "Cookie:felix_token=reader")
	f.check("POST s/records", io.MultiReader(strings.NewReader(large)), 413, "too_large") // chunked
	f.check("POST s/records", io.MultiReader(strings.NewReader(large[1:])), 200, `"offset":4`)
	f.check("GET s/records?from=4", nil, 200, `"`+large[1:]+`"`)
	f.awaitNoRequests()
	if f.server.svc.Usage() != (service.Usage{}) {
		t.Error("a budget was not released")
	}
	f.stop()
	for _, line := range logs.lines {
		for attr := range line.Attrs {
			if strings.Contains(line.Message+attr.String(), "secret") {
				t.Errorf("a token was logged: %s %s", line.Message, attr)
			}
		}
	}
}

func TestHTTPStoresKeyOfEveryLine(t *testing.T) {
	eachHTTPProtocol(t, egress.Config{}, func(t *testing.T, f *httpFixture) {
		f.memory("s", 1, nil)
		f.check("POST s/records?key=k", strings.NewReader("a\nb\n"), 200, `"count":2`, "Content-Type:application/x-ndjson")
		for offset := range 2 {
			f.check(fmt.Sprint("GET s/records?limit=1&from=", offset), nil, 200, `"key":"k"`)
		}
	})
}

func TestHTTPResumesFromEveryEventID(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	eachHTTPProtocol(t, egress.Config{}, func(t *testing.T, f *httpFixture) {
		f.memory("s", 3, nil)
		live := f.events("", "0,0,0")
		unread := map[string]bool{}
		var next [3]int
		for i := range 12 {
			key := fmt.Sprint(i)
			payload, shard := key+strings.Repeat("line\n", i%2*15000), wire.ShardOf([]byte(key), true, 3, wire.RoutingModulo)
			f.check("POST s/records?key="+key, strings.NewReader(payload), 200, fmt.Sprintf(`{"shard":%d,"offset":%d,`, shard, next[shard]))
			next[shard]++
			live.want("", payload, fmt.Sprintf("%d,%d,%d", next[0], next[1], next[2]))
			unread[payload] = true
		}
		id := "0,0,0"
		for len(unread) > 0 {
			c := f.events("?from=latest", id, "Last-Event-ID:"+id)
			e, err := c.Next()
			if err != nil || !unread[e.Data] {
				t.Fatalf("after %s: unexpected %.50q, %v", id, e, err)
			}
			delete(unread, e.Data)
			id = e.ID
			testkit.Must(t, c.Close())
		}
		one := f.events("?shard=2&from=earliest&format=json", "0")
		one.want("", `{"shard":2,"offset":0,`, "1")
		testkit.Must(t, one.Close())
		f.check("GET s/records?shard=2&limit=1", nil, 200, `Z","key":"`)
		f.remove("s")
		live.want("end", `"reason":"deleted"`, id)
		f.awaitNoRequests()
	})
}

func TestHTTPEndsAtTokenExpiryAndShutdown(t *testing.T) {
	eachHTTPProtocol(t, egress.Config{}, func(_ *testing.T, f *httpFixture) {
		var now atomic.Int64
		f.auth.tokens["brief"] = f.auth.tokens["reader"].WithLifetime(auth.Lifetime{
			Until: time.Unix(1, 0), Now: func() time.Time { return time.Unix(now.Load(), 0) },
		})
		f.memory("s", 1, nil)
		brief, other := f.events("?access_token=brief", "0", "Authorization:"), f.events("", "0")
		now.Store(1)
		brief.want("end", "token_expired", "0")
		f.post("last")
		f.stop()
		other.want("", "last", "1")
		other.want("end", "draining", "1")
	})
}

// stall publishes more than the buffers of a connection hold.
func (f *httpFixture) stall() {
	f.post(strings.Repeat("x", 8<<20))
}

func TestHTTPDisconnectsAStalledSubscriber(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	eachHTTPProtocol(t, egress.Config{SlowConsumerTimeout: time.Second}, func(t *testing.T, f *httpFixture) {
		f.memory("s", 1, nil)
		stalled := f.events("", "0")
		f.stall()
		f.awaitNoRequests()
		if e, err := stalled.Next(); err == nil {
			t.Errorf("received part of a record as %.50q", e)
		}
	})
}

func TestHTTPReportsLagAndGap(t *testing.T) {
	t.Parallel()
	f := startHTTPFixture(t, "tls", egress.Config{})
	shard := shardsOf(f.memory("s", 1, func(c *stream.Config) { c.Queue.Entries, c.TailBytes = 1, 1<<20 }))[0]
	slow := f.events("", "0")
	f.stall()
	testkit.Eventually(t, "the write has begun", func() bool { return shard.Subscriptions()[0].State != stream.Waiting })
	for range 8 {
		f.post(strings.Repeat("y", 300<<10))
	}
	slow.want("", "x", "1")
	slow.want("end", `"reason":"lagged"`, "1")
	f.check("GET s/events?from=1", nil, 416, "too_old")
	resumed, oldest := f.events("", "1", "Last-Event-ID:1"), shard.Oldest()
	resumed.want("gap", fmt.Sprintf(`{"shard":0,"from":1,"to":%d}`, oldest), fmt.Sprint(oldest))
	resumed.want("", "y", fmt.Sprint(oldest+1))
}

func TestHTTPLimitsKeepEventSourceRetrying(t *testing.T) {
	t.Parallel()
	f := startHTTPFixture(t, "plain", egress.Config{}, func(c *Config) {
		c.TenantLimits.Default = TenantLimit{Subscriptions: 3, PublishBytesPerSecond: 1}
	})
	f.memory("s", 2, nil)
	f.events("", "0,0")
	f.check("GET s/events", nil, 429, wire.ReasonTenantSubscriptions)
	f.check("GET s/events", nil, 200, "}}\nid: 0,0\n\n", "Accept:text/event-stream", "Last-Event-ID:0,0")
	f.events("?shard=1", "0") // the rejected requests released their subscriptions
	f.post(strings.Repeat("x", 1000))
	f.check("POST s/records", nil, 429, wire.ReasonTenantPublishRate)
}

func TestHTTPAppliesConnectionPolicies(t *testing.T) {
	t.Parallel()
	limited := startHTTPFixture(t, "tls", egress.Config{}, func(c *Config) { c.MaxConnections = 1 })
	limited.memory("s", 1, nil)
	first := limited.events("", "0")
	mutual := startHTTPFixture(t, "tls", egress.Config{}, func(c *Config) { c.ClientAuth, c.ClientCAs = ClientAuthRequired, x509.NewCertPool })
	limited.check("GET s/records", nil, 429, "limits.connections is 1")
	limited.check("GET s/records", nil, 429, "connection_limit")
	limited.server.connLimiter.refusals.SetBurst(0) // as after refusalsPerSecond connections
	for name, f := range map[string]*httpFixture{"connection limit": limited, "client certificate": mutual} {
		if status, _, err := f.send("GET s/records", nil); err == nil {
			t.Errorf("%s: got status %d", name, status)
		}
	}
	testkit.Must(t, first.Close())
	testkit.Eventually(t, "the slot is free", func() bool { return limited.server.Stats().Connections == 0 })
}

// leaderlessShard is unavailable until it is elected.
type leaderlessShard struct {
	stream.Place
	elected atomic.Bool
}

func (p *leaderlessShard) Here() (*stream.Shard, *stream.Elsewhere) {
	if !p.elected.Load() {
		return nil, &stream.Elsewhere{}
	}
	return p.Place.Here()
}

func TestHTTPUnavailableShardDoesNotBlockTheOthers(t *testing.T) {
	t.Parallel()
	f := startHTTPFixture(t, "plain", egress.Config{})
	places := f.memory("s", 2, nil).Places()
	late := &leaderlessShard{Place: places[0]}
	places[0] = late
	f.check("GET s/events", nil, 503, `"code":"shard_unavailable","message":"shard 0: `)
	_, body, err := f.send("GET s/events?latest_per_key=true", nil)
	testkit.Must(t, err)
	if e, err := ssetest.NewReader(body).Next(); err != nil || !strings.Contains(e.Data, `"unavailable":[0]`) {
		t.Errorf("a table's first event: got %+v, %v; want a start that lists shard 0 as unavailable", e, err)
	}
	testkit.Must(t, body.Close())
	c := f.events("?from=earliest", ",0")
	places[1].Publish(&stream.Publish{Records: wire.RecordsOf([]byte("first")), Done: func(stream.Result) {}})
	c.want("", "first", ",1")
	f.post("second")
	late.elected.Store(true)
	c.want("", "second", "1,1")
}

func TestHTTPEncodesAnExpandingBatchInParts(t *testing.T) {
	t.Parallel()
	f := startHTTPFixture(t, "plain", egress.Config{})
	f.memory("s", 1, nil)
	const count = 10000
	f.post("first")
	f.check("POST s/records", strings.NewReader(strings.Repeat("x\n", count)), 200, "", "Content-Type:application/x-ndjson")
	f.post("last")
	for range 2 { // the second subscriber fills the shared cache
		c := f.events("?from=0&format=json", "0")
		for i := range count + 2 {
			c.want("", fmt.Sprintf(`"offset":%d,`, i), fmt.Sprint(i+1))
		}
	}
	f.stop()
	if s := f.engine.Stats(); s.Records != 2*(count+2) || s.Bytes/s.Writes > 256<<10 {
		t.Errorf("egress: %+v", s)
	}
}

func TestHTTPEvictsUnauthenticatedConnectionsWhenCrowded(t *testing.T) {
	t.Parallel()
	f := startHTTPFixture(t, "plain", egress.Config{}, func(c *Config) {
		c.MaxConnections, c.MaxConnectionsPerAddress, c.AuthTimeout, c.IdleTimeout = 2, 2, 2*time.Second, 10*time.Minute
	})
	place := f.memory("s", 1, nil).Places()[0]
	subscriber := f.events("", "0")
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", f.server.HTTPAddr().String())
	testkit.Must(t, err)
	defer conn.Close()
	testkit.Must(t, conn.SetDeadline(time.Now().Add(testWait)))
	_, err = io.WriteString(conn, "OPTIONS / HTTP/1.1\r\nHost: felix\r\n\r\n")
	testkit.Must(t, err)
	if response, err := io.ReadAll(conn); err != nil || !strings.Contains(string(response), "204") {
		t.Fatalf("got %q, %v; want a response and a closed connection", response, err)
	}
	place.Publish(&stream.Publish{Records: wire.RecordsOf([]byte("open")), Done: func(stream.Result) {}})
	subscriber.want("", "open", "1")
}

func TestHTTPResumesFromAnIDWithUnknownShards(t *testing.T) {
	t.Parallel()
	var refreshes atomic.Int32
	watches := make(chan func(*stream.Stream), 1)
	f := startHTTPFixture(t, "plain", egress.Config{}, func(c *Config) {
		c.Refresh = func(stream.Name) { refreshes.Add(1) }
		c.Watch = func(_ stream.Name, changed func(*stream.Stream)) func() {
			watches <- changed
			return func() {}
		}
	})
	f.memory("s", 1, nil)
	c := f.events("", "0,1,7", "Last-Event-ID:0,1,7")
	f.post("known")
	c.want("", "known", "1,1,7")
	if n := refreshes.Load(); n != 1 {
		t.Errorf("looked for the unknown shards %d times, want once", n)
	}
	grown := f.memory("s", 2, nil)
	grown.Places()[1].Publish(&stream.Publish{Records: wire.RecordsOf([]byte("seen"), []byte("added")), Done: func(stream.Result) {}})
	(<-watches)(grown)
	c.want("", "added", "1,2,7")
	testkit.Must(t, c.Close())
}

func TestHTTPRecognizesLineDelimitedJSON(t *testing.T) {
	t.Parallel()
	f := startHTTPFixture(t, "plain", egress.Config{})
	f.memory("s", 1, nil)
	post := func(contentType, body string, status int, want string) {
		t.Helper()
		f.check("POST s/records", strings.NewReader(body), status, want, "Content-Type:"+contentType)
	}
	const lines = "{\"n\":1}\r\n{\"n\":2}\r\n"
	for _, contentType := range []string{
		"application/x-ndjson", "application/ndjson", "Application/JSONL", "application/x-jsonlines", "application/jsonlines",
		"application/x-json-stream", "application/stream+json", "application/x-ndjson; charset", "application/x-ndjson, application/x-ndjson",
	} {
		post(contentType, lines, 200, `"count":2`)
	}
	post("application/json; charset=utf-8", lines, 415, "application/x-ndjson")
	post("application/json-seq", "\x1e{}\n", 415, "application/x-ndjson")
	post("application/json", "[\n{}\n]\n", 200, `"offset":18,"count":1`)
	post("application/octet-stream", lines, 200, `"count":1`)
}

// During an upgrade, an EventSource can reconnect to a broker that would reject a tag.
func TestHTTPEventIDsHaveTagsOnlyOnceFinalized(t *testing.T) {
	t.Parallel()
	gate := capability.NewGate(capability.Latest)
	gate.Advance(capability.Implicit)
	f := startHTTPFixture(t, "plain", egress.Config{}, func(c *Config) { c.Capabilities = gate })
	st := f.memory("s", 1, nil)
	st.GroupIncarnation, st.FirstOffsets = "test", []uint64{0}
	f.post("a")
	f.events("?from=earliest", "0").want("", "a", "1")
	gate.Advance(capability.Latest)
	f.post("b")
	f.events("?from=earliest&lastEventId=0", "1@vjbcmrsh", "Last-Event-ID:1").want("", "b", "2@vjbcmrsh")
}
