package keymodel

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/gobwas/ws"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

// Endpoint is a stream in the HTTP data API of one broker or relay, without TLS. Each request has its own connection.
type Endpoint struct {
	Addr, Tenant, Token string
	Stream              client.Stream
	Dial                func(ctx context.Context, network, addr string) (net.Conn, error)
	WebSocket           bool
}

// idleTimeout exceeds the intervals of a broker's comments and pings.
const idleTimeout = 30 * time.Second

// idleConn fails a read from a host that has lost power.
type idleConn struct{ net.Conn }

func (c idleConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(idleTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (e Endpoint) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := e.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return idleConn{conn}, nil
}

func transient(err error) error { return fmt.Errorf("%w: %w", client.ErrRetryable, err) }

// BrokerError converts an error in the API's JSON form.
func BrokerError(text string) error {
	if strings.Contains(text, `"fatal"`) {
		return fmt.Errorf("%w: %s", errDiffers, text)
	}
	return fmt.Errorf("%w: %s", client.ErrRetryable, text)
}

// Do sends a request with a path below the stream's, and passes the body of a successful response to read.
func (e Endpoint) Do(ctx context.Context, r wstest.Request, read func(io.Reader) error) error {
	if r.Path = "/v1/streams/" + e.Tenant + "/" + e.Stream.Namespace + "/" + e.Stream.Name + r.Path; e.WebSocket {
		return e.doWebSocket(ctx, r, read)
	}
	request, err := http.NewRequestWithContext(ctx, r.Op, "http://"+e.Addr+r.Path, strings.NewReader(string(r.Body)))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+e.Token)
	for name, value := range r.Headers {
		request.Header.Set(name, value)
	}
	response, err := (&http.Transport{DialContext: e.dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return transient(err)
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(response.Body) // an incomplete error counts as transient
		return BrokerError(string(text))
	}
	return read(response.Body)
}

func (e Endpoint) doWebSocket(ctx context.Context, r wstest.Request, read func(io.Reader) error) error {
	socket, err := wstest.Dial(ctx, ws.Dialer{NetDial: e.dial}, "ws://"+e.Addr, nil)
	if err != nil {
		return transient(err)
	}
	defer context.AfterFunc(ctx, socket.Close)()
	socket.Start(wstest.Request{Op: "auth", Tenant: e.Tenant, Token: e.Token})
	call := socket.Start(r)
	err = read(call)
	socket.Close()
	if _, end := call.Wait(); end.Error.Code != "" && IsTransient(err) {
		return BrokerError(fmt.Sprintf("%q", end.Error))
	}
	return err
}

// Publish sends a record with its message ID. Unless shards is 0, the request names that shard count.
func (e Endpoint) Publish(ctx context.Context, r Record, shards uint32) (client.Receipt, error) {
	query := url.Values{"key": {r.Key}}
	if shards > 0 {
		query.Set("shards", fmt.Sprint(shards))
	}
	var response struct {
		Offset    uint64 `json:"offset"`
		Duplicate bool   `json:"duplicate"`
	}
	err := e.Do(ctx, wstest.Request{
		Op: http.MethodPost, Path: "/records?" + query.Encode(), Headers: map[string]string{"Idempotency-Key": r.String()}, Body: []byte(r.String()),
	}, func(body io.Reader) error {
		if err := json.NewDecoder(body).Decode(&response); err != nil {
			return transient(err)
		}
		return nil
	})
	return client.Receipt{Offset: response.Offset, HasOffset: true, Duplicate: response.Duplicate}, err
}

// EventsPath returns the path, below the stream's, of an event stream that requests s as JSON records.
func (s Selection) EventsPath() string {
	query := url.Values{"format": {"json"}, "key": s.Keys, "key_prefix": s.Prefixes}
	switch {
	case !s.Since.IsZero():
		query.Set("since", s.Since.UTC().Format(time.RFC3339Nano))
	case s.Last > 0:
		query.Set("last", strconv.Itoa(s.Last))
	case !s.Latest:
		query.Set("from", "earliest")
	}
	return "/events?" + query.Encode()
}

// Follow receives up to limit records from an event stream. After that, or after an error, another call resumes.
func (f *Feed) Follow(ctx context.Context, e Endpoint, limit int) error {
	const credit = 1024 // small, so that a slow WebSocket subscriber falls behind in the broker
	request, resumed := wstest.Request{Op: http.MethodGet, Path: f.selection.EventsPath(), Credit: credit}, f.eventID
	if resumed != "" {
		request.Headers = map[string]string{"Last-Event-ID": resumed}
	}
	if err := e.Do(ctx, request, func(body io.Reader) error { return f.readEvents(ssetest.NewReader(body), limit) }); err != nil {
		return f.report(ctx, fmt.Errorf("from %q to %q at %s (WebSocket: %t): %w", resumed, f.eventID, e.Addr, e.WebSocket, err))
	}
	return nil
}

func (f *Feed) readEvents(events *ssetest.Reader, limit int) error {
	for limit > 0 {
		event, err := events.Next()
		if err != nil {
			return transient(err)
		}
		switch f.eventID = cmp.Or(event.ID, f.eventID); event.Type {
		case "start":
			f.start()
			continue
		case "end":
			return BrokerError(event.Data)
		}
		var record struct {
			Shard   uint32 `json:"shard"`
			Offset  uint64 `json:"offset"`
			Payload string `json:"payload"`
		}
		if event.Type != "" || json.Unmarshal([]byte(event.Data), &record) != nil {
			return fmt.Errorf("%w: got the event %+v, want a record", errDiffers, event)
		}
		if err := f.receive(record.Payload, record.Shard, record.Offset, false); err != nil {
			return err
		}
		limit--
		time.Sleep(f.Pace)
	}
	return nil
}
