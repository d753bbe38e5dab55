package wstest

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/gobwas/ws"
)

const defaultCredit = 256 << 10

// roundCredit is the default credit of a subscription with latest_per_key.
const roundCredit = 8 << 10

// Request is a client's message. Client.Start sets its ID.
type Request struct {
	ID      uint32            `json:"id"`
	Op      string            `json:"op"`
	Tenant  string            `json:"tenant,omitempty"`
	Token   string            `json:"token,omitempty"`
	Path    string            `json:"path,omitempty"`
	Headers map[string]string `json:"headers,omitzero"`
	Credit  int               `json:"credit,omitempty"`
	After   uint32            `json:"after,omitempty"`
	Body    []byte            `json:"-"`
}

// End is the result of a request. Status is 0 if the connection closed first.
type End struct {
	Status    int
	Version   string
	ExpiresAt string `json:"expires_at"`
	Error     struct {
		Code, Message, Retry string
		Detail               struct{ Reason string }
	}
	RedialSpreadMS int `json:"redial_spread_ms"`
}

// Client is one connection. It is safe for concurrent use.
type Client struct {
	conn    net.Conn
	done    chan struct{}
	writeMu sync.Mutex

	deflates bool         // whether the broker accepted permessage-deflate
	received atomic.Int64 // see ReceivedBytes

	mu        sync.Mutex // guards the fields below and those of each Call
	changed   sync.Cond
	lastID    uint32
	calls     map[uint32]*Call
	closed    bool
	closeCode int
	cause     End
}

// Dial connects to a base URL such as ws://127.0.0.1:5080. The dialer supplies the network and the TLS configuration.
func Dial(ctx context.Context, dialer ws.Dialer, base string, header http.Header) (*Client, error) {
	dialer.Protocols, dialer.Header = []string{"felix.v1"}, ws.HandshakeHeaderHTTP(header)
	conn, buffered, handshake, err := dialer.Dial(ctx, base+"/v1/websocket")
	if err != nil {
		return nil, err
	}
	c := &Client{conn: conn, done: make(chan struct{}), calls: map[uint32]*Call{}, deflates: len(handshake.Extensions) > 0}
	c.changed.L = &c.mu
	if buffered != nil {
		go c.read(buffered)
	} else {
		go c.read(conn)
	}
	return c, nil
}

// Close disconnects.
func (c *Client) Close() {
	_ = c.conn.Close() // the broker may have closed the connection
	<-c.done
}

// AwaitClose waits until the connection has closed. It returns the close code and the END message with id 0, if any.
func (c *Client) AwaitClose() (code int, cause End) {
	<-c.done
	return c.closeCode, c.cause
}

func (c *Client) read(r io.Reader) {
	defer close(c.done)
	for open := true; open; {
		f, err := ws.ReadFrame(r) //nolint:staticcheck // the peer is the test's own broker, so frame sizes are trusted
		c.received.Add(int64(ws.HeaderSize(f.Header) + len(f.Payload)))
		if err == nil && c.deflates && f.Header.Rsv1() {
			f.Payload = inflate(f.Payload)
		}
		if f.Header.OpCode == ws.OpPing {
			c.SendFrame(ws.NewPongFrame(f.Payload))
		}
		c.mu.Lock()
		switch open = err == nil && f.Header.OpCode != ws.OpClose; {
		case !open:
			code, _ := ws.ParseCloseFrameData(f.Payload)
			c.closed, c.closeCode = true, int(code)
		case f.Header.OpCode == ws.OpBinary:
			c.receive(f.Payload[0], binary.BigEndian.Uint32(f.Payload[1:]), f.Payload[5:])
		}
		c.changed.Broadcast()
		c.mu.Unlock()
	}
	_ = c.conn.Close() // Close may have been called
}

func (c *Client) receive(kind byte, id uint32, body []byte) {
	const data = 1
	var err error
	switch call := c.calls[id]; {
	case id == 0:
		err = json.Unmarshal(body, &c.cause)
	case call == nil: // the response to a message from SendFrame
	case kind == data:
		call.unread = append(call.unread, body...)
	default:
		err = json.Unmarshal(body, &call.end)
		delete(c.calls, id)
	}
	if err != nil {
		panic(fmt.Sprintf("wstest: invalid END message %q: %v", body, err))
	}
}

// SendFrame masks and sends any frame. A failure shows as a closed connection.
func (c *Client) SendFrame(f ws.Frame) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	_, _ = c.conn.Write(ws.MustCompileFrame(ws.MaskFrame(f)))
}

func (c *Client) send(r Request) {
	line, _ := json.Marshal(r) // cannot fail for strings and numbers
	f := ws.NewBinaryFrame(append(append(line, '\n'), r.Body...))
	if c.deflates {
		f = deflate(f)
	}
	c.SendFrame(f)
}

// Start sends a request.
func (c *Client) Start(r Request) *Call {
	c.mu.Lock()
	c.lastID++
	r.ID = c.lastID
	call := &Call{client: c, id: r.ID, window: cmp.Or(r.Credit, defaultCredit)}
	if r.Credit == 0 && strings.Contains(r.Path, "latest_per_key=true") {
		call.window = roundCredit
	}
	c.calls[r.ID] = call
	c.mu.Unlock()
	c.send(r)
	return call
}

// Authenticate sets or renews the token.
func (c *Client) Authenticate(tenant, token string) End {
	_, end := c.Start(Request{Op: "auth", Tenant: tenant, Token: token}).Wait()
	return end
}

// Call is a request. Reading it yields the response's body and returns credit, so a subscription that is not read
// stalls. Package ssetest parses a subscription's events.
type Call struct {
	client *Client
	id     uint32
	window int // the initial credit
	owed   int // bytes that were read but not yet returned as credit
	unread []byte
	end    End
}

// ID returns the request's id.
func (r *Call) ID() uint32 { return r.id }

func (r *Call) Read(p []byte) (int, error) {
	c := r.client
	c.mu.Lock()
	for len(r.unread) == 0 && r.end.Status == 0 && !c.closed {
		c.changed.Wait()
	}
	n, ended := copy(p, r.unread), r.end.Status != 0 || c.closed
	r.unread = r.unread[n:]
	c.mu.Unlock()
	if ended && n == 0 {
		return 0, io.EOF
	}
	if r.owed += n; !ended && r.owed >= r.window/2 {
		c.send(Request{ID: r.id, Op: "credit", Credit: r.owed})
		r.owed = 0
	}
	return n, nil
}

// Close cancels the request.
func (r *Call) Close() error {
	r.client.send(Request{ID: r.id, Op: "cancel"})
	return nil
}

// Wait waits for the request's end without returning credit. It returns the unread part of the body.
func (r *Call) Wait() (body string, end End) {
	c := r.client
	c.mu.Lock()
	defer c.mu.Unlock()
	for r.end.Status == 0 && !c.closed {
		c.changed.Wait()
	}
	return string(r.unread), r.end
}
