package kafkatest

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Client has at most one connection, which it opens when needed and closes after a network error. It sends every
// request there, because any broker serves any partition. It is not safe for concurrent use.
type Client struct {
	Dial func(context.Context) (net.Conn, error)
	// User and Token are sent with SASL PLAIN.
	User, Token string
	// Rack is sent with fetches. Fetch does not follow a preferred read replica, but closes the connection.
	Rack string

	conn net.Conn
}

// Close closes the connection. The next request opens another.
func (c *Client) Close() {
	if c.conn != nil {
		_ = c.conn.Close() // no data is buffered
		c.conn = nil
	}
}

// Retriable reports whether err is a network error, or has a code that Kafka clients retry.
func Retriable(err error) bool {
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return e.Retriable
	}
	return errors.Is(err, errConnection)
}

var errConnection = errors.New("the connection failed")

// Call sends one request and returns its response.
func Call[R kmsg.Response](ctx context.Context, c *Client, req kmsg.Request) (response R, _ error) {
	responses, err := Pipeline[R](ctx, c, req)
	if err != nil {
		return response, err
	}
	return responses[0], nil
}

// Pipeline sends all requests before it reads a response. With an error, it returns the responses that arrived.
func Pipeline[R kmsg.Response](ctx context.Context, c *Client, requests ...kmsg.Request) ([]R, error) {
	if c.conn == nil {
		if err := c.connect(ctx); err != nil {
			c.Close()
			return nil, err
		}
	}
	responses, err := exchange[R](ctx, c.conn, requests...)
	if err != nil || ctx.Err() != nil { // the end of ctx also ends the connection's deadline
		c.Close()
	}
	return responses, err
}

func (c *Client) connect(ctx context.Context) error {
	conn, err := c.Dial(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", errConnection, err)
	}
	c.conn = conn
	if _, err := exchange[*kmsg.SASLHandshakeResponse](ctx, conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}); err != nil {
		return err
	}
	message := []byte("\x00" + c.User + "\x00" + c.Token)
	responses, err := exchange[*kmsg.SASLAuthenticateResponse](ctx, conn, &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: message})
	if err != nil {
		return err
	}
	return codeError(responses[0].ErrorCode, responses[0].ErrorMessage)
}

func exchange[R kmsg.Response](ctx context.Context, conn net.Conn, requests ...kmsg.Request) (responses []R, _ error) {
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })() // fails only if conn is closed
	for i, req := range requests {
		if _, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, req, int32(i))); err != nil {
			return nil, fmt.Errorf("%w: %w", errConnection, err)
		}
	}
	for i, req := range requests {
		frame, err := ReadFrame(conn)
		if err != nil {
			return responses, fmt.Errorf("%w: %w", errConnection, err)
		}
		response, ok := req.ResponseKind().(R)
		header := 4
		if req.IsFlexible() {
			header++ // no tagged fields
		}
		if !ok || len(frame) < header || int(binary.BigEndian.Uint32(frame)) != i {
			return responses, fmt.Errorf("request %d, a %T, got the response %.32x", i, req, frame)
		}
		if err := response.ReadFrom(frame[header:]); err != nil {
			return responses, err
		}
		responses = append(responses, response)
	}
	return responses, nil
}

// ReadFrame returns the next response, without its size.
func ReadFrame(r io.Reader) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(r, frame)
	return frame, err
}

// codeError returns nil for code 0, and otherwise an error that wraps a *kerr.Error.
func codeError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil {
		return fmt.Errorf("%s: %w", *message, err)
	}
	return err
}
