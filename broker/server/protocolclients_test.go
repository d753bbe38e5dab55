package server

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/broker/wire/frameio"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/transport"
	"felix.dev/felix/internal/transport/tcpmux"
)

// untilEnd returns a channel that is closed when r ends.
func untilEnd(r io.Reader) <-chan struct{} {
	ended := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, r)
		close(ended)
	}()
	return ended
}

// nativeClient sends all requests on one stream, which it authenticates for the tenant of the first request.
type nativeClient struct {
	*harness
	conn    transport.Conn
	token   string
	control transport.Stream
	frames  *frameio.Reader
}

func newQUICClient(h *harness, token string) protocolClient {
	return &nativeClient{harness: h, conn: transport.QUIC{Conn: h.dial().conn}, token: token}
}

func newTCPClient(h *harness, token string) protocolClient {
	conn, err := tcpmux.Dial(h.t.Context(), h.clientHost, h.server.Addr().String(), clientTLS(), tcpConfig(&h.server.cfg, newWindows(0)))
	testkit.Must(h.t, err)
	h.t.Cleanup(func() { _ = conn.CloseWithError(0, "") })
	return &nativeClient{harness: h, conn: conn, token: token}
}

func (c *nativeClient) request(tenant string, frame []byte) outcome {
	if c.control == nil {
		var err error
		c.control, err = c.conn.OpenStream(c.t.Context())
		testkit.Must(c.t, err)
		c.frames = frameio.NewReader(c.control, 0)
		hello := &wire.Auth{TenantID: tenant, Token: c.token, ClientFlags: new(allFlags), ClientFeatures: allFeatures}
		if o := c.request(tenant, wire.AppendMessage(nil, hello)); o != success {
			return o
		}
	}
	_, err := c.control.Write(frame)
	testkit.Must(c.t, err)
	h, err := c.frames.Next()
	testkit.Must(c.t, err)
	payload, err := c.frames.Payload(h, nil)
	testkit.Must(c.t, err)
	if h.Flags.Has(wire.FlagAck) {
		ack, err := wire.DecodeAck(h.Flags, payload)
		if testkit.Must(c.t, err); ack.OK {
			return success
		}
		return failure(ack.Code, ack.Reason)
	}
	return jsonOutcome(c.harness, payload)
}

// jsonOutcome decodes a response. Errors have the same fields in the native protocol and over HTTP.
func jsonOutcome(h *harness, body []byte) outcome {
	var e struct {
		Code   string
		Detail struct{ Reason string }
	}
	testkit.Must(h.t, json.Unmarshal(body, &e))
	return outcome{e.Code, e.Detail.Reason}
}

func (c *nativeClient) publish(n stream.Name, payload string) outcome {
	p := publish(1, n.Stream, payload)
	p.Tenant = []byte(n.Tenant)
	return c.request(n.Tenant, wire.AppendPublish(nil, p))
}

func (c *nativeClient) read(n stream.Name) outcome {
	return c.request(n.Tenant, wire.AppendMessage(nil, &wire.StreamRead{StreamRef: wire.StreamRef{TenantID: n.Tenant, Namespace: n.Namespace, Stream: n.Stream}}))
}

func (c *nativeClient) subscribe(n stream.Name) (outcome, <-chan struct{}) {
	if o := c.request(n.Tenant, wire.AppendMessage(nil, &wire.Subscribe{TenantID: n.Tenant, Namespace: n.Namespace, Stream: n.Stream})); o != success {
		return o, nil
	}
	events, err := c.conn.AcceptUniStream(c.t.Context())
	testkit.Must(c.t, err)
	return success, untilEnd(events)
}

type httpClient struct {
	*harness
	token string
}

func newHTTPClient(h *harness, token string) protocolClient { return httpClient{h, token} }

// request returns the unread body of a successful response.
func (c httpClient) request(method string, n stream.Name, resource, body string) (outcome, io.Reader) {
	url := "http://" + c.server.HTTPAddr().String() + "/v1/streams/" + n.String() + resource
	r, err := http.NewRequestWithContext(c.t.Context(), method, url, strings.NewReader(body))
	testkit.Must(c.t, err)
	r.Header.Set("Authorization", "Bearer "+c.token)
	response, err := (&http.Transport{DialContext: c.clientHost.DialContext, DisableKeepAlives: true}).RoundTrip(r)
	testkit.Must(c.t, err)
	c.t.Cleanup(func() { _ = response.Body.Close() })
	if response.StatusCode == http.StatusOK {
		return success, response.Body
	}
	text, err := io.ReadAll(response.Body)
	testkit.Must(c.t, err)
	return jsonOutcome(c.harness, text), nil
}

func (c httpClient) publish(n stream.Name, payload string) outcome {
	o, _ := c.request(http.MethodPost, n, "/records", payload)
	return o
}

func (c httpClient) read(n stream.Name) outcome {
	o, _ := c.request(http.MethodGet, n, "/records", "")
	return o
}

func (c httpClient) subscribe(n stream.Name) (outcome, <-chan struct{}) {
	o, events := c.request(http.MethodGet, n, "/events", "")
	if o != success {
		return o, nil
	}
	return success, untilEnd(events)
}
