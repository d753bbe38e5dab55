package peer

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"
)

// Requests of up to smallCallBytes need no memory reservation. Larger requests wait for space in
// Transport.largeCallBudget, which is sized for maxLargeCalls requests of the maximum size.
const (
	smallCallBytes = 64 << 10
	maxLargeCalls  = 16
)

// callServer serves the calls of one incoming connection sequentially.
type callServer struct {
	t       *Transport
	c       *Conn
	r       *bufio.Reader
	busy    atomic.Bool
	calls   chan request
	readErr error // the reader's error; valid once calls is closed
}

// serveCalls is the handler for KindCall. A second goroutine keeps reading during a call, so that the call is canceled
// if the caller disconnects.
func (t *Transport) serveCalls(ctx context.Context, c *Conn) {
	ctx, cancel := context.WithCancel(ctx)
	s := &callServer{t: t, c: c, r: bufio.NewReader(c), calls: make(chan request)}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer cancel()
		s.readErr = s.readRequests(ctx)
		close(s.calls)
	}()
	err := s.serve(ctx)
	cancel()
	_ = c.Close() // closing the connection unblocks readRequests
	<-done
	if err != nil && t.ctx.Err() == nil {
		t.cfg.Log.Warn("RPC connection closed", slog.String("node", c.Node), slog.Any("error", err))
	}
}

// readRequests sends incoming requests to s.calls until the connection fails or ctx ends.
func (s *callServer) readRequests(ctx context.Context) error {
	for {
		if err := s.awaitRequest(ctx); err != nil {
			return err
		}
		if err := s.c.SetReadDeadline(time.Now().Add(s.t.cfg.CallTimeout)); err != nil {
			return err
		}
		var reserved int64
		r, err := readRequest(s.r, s.t.cfg.MaxCallBytes, func(n int) (err error) {
			reserved, err = s.reserve(ctx, n)
			return err
		})
		if err != nil {
			s.t.largeCallBudget.Release(reserved)
			return err
		}
		r.reserved = reserved
		s.busy.Store(true)
		select {
		case s.calls <- r:
		case <-ctx.Done():
			s.t.largeCallBudget.Release(reserved)
			return ctx.Err()
		}
	}
}

// awaitRequest blocks until data is available. While no call is running, it times out after twice IdleTimeout, so that
// the calling side closes an idle connection first.
func (s *callServer) awaitRequest(ctx context.Context) error {
	for {
		if err := s.c.SetReadDeadline(time.Now().Add(2 * s.t.cfg.IdleTimeout)); err != nil {
			return err
		}
		_, err := s.r.Peek(1)
		if !errors.Is(err, os.ErrDeadlineExceeded) || !s.busy.Load() || ctx.Err() != nil {
			return err
		}
	}
}

// serve responds to calls until the reader stops. It returns nil unless a write failed or a request was invalid.
func (s *callServer) serve(ctx context.Context) error {
	for r := range s.calls {
		b, attachment := s.t.dispatch(ctx, s.c.Node, &r)
		s.t.largeCallBudget.Release(r.reserved)
		s.busy.Store(false)
		if ctx.Err() != nil {
			continue // skip the response, because the caller has disconnected
		}
		if err := s.write(b, attachment); err != nil {
			return fmt.Errorf("response to %s: %w", r.method, err)
		}
	}
	var e *Error
	switch {
	case errors.Is(s.readErr, ErrTooLarge):
		e = &Error{Code: CodeTooLarge, Message: s.readErr.Error()}
	case errors.Is(s.readErr, ErrProtocol):
		e = &Error{Code: CodeBadRequest, Message: s.readErr.Error()}
	default:
		return nil
	}
	if s.write(encodeError(e), nil) == nil {
		s.c.socket.shutdown(s.c.tlsConn)
	}
	return s.readErr
}

func (s *callServer) write(b, attachment []byte) error {
	if err := s.c.SetWriteDeadline(time.Now().Add(s.t.cfg.CallTimeout)); err != nil {
		return err
	}
	return writeFrame(s.c, b, attachment)
}

// reserve waits for n bytes of the large-call budget and returns the amount reserved, which is 0 for a small request.
func (s *callServer) reserve(ctx context.Context, n int) (reserved int64, err error) {
	if n <= smallCallBytes {
		return 0, nil
	}
	if err := s.t.largeCallBudget.Acquire(ctx, int64(n)); err != nil {
		return 0, err
	}
	return int64(n), nil
}

// dispatch runs the method's handler and returns the encoded response.
func (t *Transport) dispatch(ctx context.Context, from string, r *request) (frame, attachment []byte) {
	timeout := r.timeout
	if timeout <= 0 {
		timeout = t.cfg.CallTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	h := t.method(r.method)
	if h == nil {
		return encodeError(&Error{Code: CodeUnknownMethod, Message: fmt.Sprintf("node %s has no method %q", t.cfg.NodeID, r.method), Retry: true}), nil
	}
	text, data := splitBody(r.body)
	if !json.Valid(text) {
		return encodeError(&Error{Code: CodeBadRequest, Message: "the body is not JSON"}), nil
	}
	if len(data) > 0 {
		ctx = context.WithValue(ctx, attachmentKey{}, data)
	}
	resp, err := h(ctx, from, text)
	if err != nil {
		return encodeError(asError(ctx, err)), nil
	}
	body, attachment, err := marshalBody(resp)
	if err != nil {
		return encodeError(&Error{Code: CodeInternal, Message: "response: " + err.Error()}), nil
	}
	if size := len(body) + len(attachment); size > t.cfg.MaxCallBytes {
		return encodeError(&Error{Code: CodeTooLarge, Message: fmt.Sprintf("response of %d bytes is too large", size)}), nil
	}
	return encodeResponse(statusOK, body), attachment
}

// asError converts a handler's error to the *Error that the caller receives.
func asError(ctx context.Context, err error) *Error {
	var e *Error
	switch {
	case errors.As(err, &e):
		return e
	case ctx.Err() != nil && errors.Is(err, ctx.Err()):
		return &Error{Code: CodeTimeout, Message: err.Error()}
	}
	return &Error{Code: CodeInternal, Message: err.Error()}
}

// encodeError encodes an error response. It does not modify e, which a handler may reuse.
func encodeError(e *Error) []byte {
	body, err := json.Marshal(Error{Code: e.Code, Message: truncateMessage(e.Message), Retry: e.Retry})
	if err != nil { // unreachable: the fields are strings and a bool
		body = []byte(`{"code":"internal","message":""}`)
	}
	return encodeResponse(statusFailed, body)
}
