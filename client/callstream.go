package client

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/multiplex"
)

// maxUnsentRequests limits the bytes that wait for a connection's request stream. One more request may exceed it.
const maxUnsentRequests = 32 << 20

// requestStream carries all shard requests of one connection. Its goroutines end with the connection.
type requestStream struct {
	conn *conn
	wake chan struct{} // capacity 1; signals the writer

	mu      sync.Mutex
	unsent  []byte
	waiting map[uint64]chan requestResult
	lastID  uint64
	sentID  uint64 // requests up to this ID may have reached the broker
	err     error  // why the stream has ended, or nil
}

type requestResult struct {
	response wire.Message
	err      error
	unknown  bool // with err: the broker may have applied the request
}

// responseWaiter is what a request waits on. Between requests, its channel is empty and its timer is stopped.
type responseWaiter struct {
	done    chan requestResult // capacity 1
	timeout *time.Timer
}

var responseWaiters sync.Pool

// wait returns the request's result, or the reason to abandon it.
func (w *responseWaiter) wait(ctx context.Context, deadline time.Time) (requestResult, error) {
	if w.timeout == nil {
		w.timeout = time.NewTimer(time.Until(deadline))
	} else {
		w.timeout.Reset(time.Until(deadline))
	}
	defer w.timeout.Stop()
	select {
	case r := <-w.done:
		return r, nil
	case <-w.timeout.C:
		return requestResult{}, errRequestTimeout
	case <-ctx.Done():
		return requestResult{}, context.Cause(ctx)
	}
}

// requestStream returns the connection's request stream, and opens it in the background if there is none.
func (cn *conn) requestStream() *requestStream {
	for {
		if rs := cn.requests.Load(); rs != nil {
			return rs
		}
		rs := &requestStream{
			conn: cn, wake: make(chan struct{}, 1), waiting: make(map[uint64]chan requestResult),
			unsent: wire.AppendMessage(nil, &wire.Multiplex{}),
		}
		if cn.requests.CompareAndSwap(nil, rs) {
			if !cn.client.tryBackground(rs.run) {
				rs.fail(ErrClosed, false)
			}
			return rs
		}
	}
}

// roundTrip sends one request and waits for its response.
func (cn *conn) roundTrip(ctx context.Context, f multiplex.Frame, t *wire.Target, deadline time.Time) (wire.Message, error) {
	if !cn.featuresHi.Has(wire.FeatureHiMultiplex) {
		return nil, &UnsupportedError{What: f.Message.MessageType()}
	}
	w, ok := responseWaiters.Get().(*responseWaiter)
	if !ok {
		w = &responseWaiter{done: make(chan requestResult, 1)}
	}
	defer responseWaiters.Put(w)
	rs := cn.requestStream()
	if err := rs.send(&f, w.done); err != nil {
		return nil, err
	}
	r, abandoned := w.wait(ctx, deadline)
	if abandoned != nil {
		rs.complete(f.ID, requestResult{err: abandoned, unknown: true})
		r = <-w.done
		if t.Wait > 0 {
			_ = rs.send(&multiplex.Frame{ID: f.ID}, nil) // otherwise the poll ends at its deadline
		}
	}
	if r.unknown && !t.Repeatable {
		return nil, unanswered(f.Message, r.err)
	}
	switch m := r.response.(type) {
	case *wire.ErrorMsg:
		return nil, errorOf(m.Message, m.Code, m.Retry, m.Detail)
	case *wire.Unsupported:
		return nil, &UnsupportedError{What: m.RequestType}
	}
	return r.response, r.err
}

func unanswered(request wire.Message, cause error) error {
	if errors.Is(cause, ErrRetryable) {
		cause = errors.New(cause.Error()) // its retry class does not apply
	}
	return &Error{
		Code: wire.CodeUnacknowledged, Retry: wire.RetryOutcomeUnknown,
		Message: request.MessageType() + " was sent but not acknowledged", Err: cause,
	}
}

// send queues a request and assigns its ID, or queues a cancellation if done is nil.
func (rs *requestStream) send(f *multiplex.Frame, done chan requestResult) (err error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.err != nil {
		return rs.err
	}
	if len(rs.unsent) >= maxUnsentRequests {
		return &Error{Code: wire.CodeOverloaded, Retry: wire.RetryAfter, Message: "too many requests are waiting for broker " + rs.conn.addr}
	}
	if done != nil {
		rs.lastID++
		f.ID = rs.lastID
	}
	if rs.unsent, err = multiplex.Append(rs.unsent, f); err != nil {
		return &Error{Code: wire.CodeLimitExceeded, Retry: wire.RetryFatal, Message: "the request cannot be encoded", Err: err}
	}
	if done != nil {
		rs.waiting[f.ID] = done
	}
	select {
	case rs.wake <- struct{}{}:
	default:
	}
	return nil
}

// complete delivers a request's result, unless it already has one.
func (rs *requestStream) complete(id uint64, r requestResult) {
	rs.mu.Lock()
	done := rs.waiting[id]
	delete(rs.waiting, id)
	rs.mu.Unlock()
	if done != nil {
		done <- r
	}
}

// fail ends the stream. unknown reports whether the broker may have applied the requests that were sent.
func (rs *requestStream) fail(err error, unknown bool) {
	rs.conn.requests.CompareAndSwap(rs, nil)
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for id, done := range rs.waiting {
		done <- requestResult{err: err, unknown: unknown && id <= rs.sentID}
	}
	rs.err, rs.waiting, rs.unsent = err, nil, nil
}

func (rs *requestStream) run() {
	c := rs.conn.client
	st, err := rs.conn.open(c.life)
	unknown := false
	if err == nil {
		ctx, stop := context.WithCancel(c.life)
		var writer sync.WaitGroup
		writer.Go(func() { rs.write(ctx, st) })
		err = rs.read(st)
		stop()
		st.drop()
		writer.Wait()
		// A broker that ends the stream with an error has responded to all requests that it applied.
		unknown = !isA[*Error](err)
		err = rs.conn.requestError(c.life, err)
	}
	if ended := credentialsEnded(err); ended != nil && c.tokens.mayRecover(ended.Reason) {
		ended.Retry = wire.RetryNow
	}
	if c.life.Err() != nil {
		err = ErrClosed
	}
	rs.fail(err, unknown)
}

func (rs *requestStream) write(ctx context.Context, st *control) {
	timeout := rs.conn.client.cfg.RequestTimeout
	var out []byte
	var deadline time.Time
	for concurrent := false; ; {
		select {
		case <-rs.wake:
		case <-ctx.Done():
			return
		}
		if concurrent {
			runtime.Gosched() // lets the other runnable callers share this write
		}
		rs.mu.Lock()
		out, rs.unsent, rs.sentID, concurrent = rs.unsent, out[:0], rs.lastID, len(rs.waiting) > 1
		rs.mu.Unlock()
		if len(out) == 0 {
			continue
		}
		if now := time.Now(); deadline.Sub(now) < timeout {
			deadline = now.Add(timeout + timeout/8)
			_ = st.s.SetWriteDeadline(deadline) // fails only on a closed stream
		}
		if _, err := st.s.Write(out); err != nil {
			_ = st.s.SetReadDeadline(time.Now().Add(lastWords)) // the broker may have sent its reason
			return
		}
		if cap(out) > keepFrameBuf {
			out = nil
		}
	}
}

// read delivers responses, and returns why the stream has ended.
func (rs *requestStream) read(st *control) error {
	for {
		h, payload, ok, err := st.frames.peek()
		if err != nil {
			return &ProtocolError{Where: whereControl, Err: err}
		}
		if !ok {
			if err := st.frames.fill(); err != nil {
				return fmt.Errorf("request stream: %w", err)
			}
			continue
		}
		if !multiplex.IsFrame(payload) {
			return readFinalError(st.frames)
		}
		f, err := multiplex.DecodeResponse(payload)
		if err == nil && f.Message == nil {
			err = errors.New("empty response")
		}
		if err != nil {
			return &ProtocolError{Where: whereControl, Err: err}
		}
		st.frames.consume(h)
		rs.complete(f.ID, requestResult{response: f.Message})
	}
}

func readFinalError(frames *frameBuf) error {
	m, err := readMessage(frames)
	if err != nil {
		return err
	}
	if e, ok := m.(*wire.ErrorMsg); ok {
		return errorOf(e.Message, e.Code, e.Retry, e.Detail)
	}
	return unexpected("multiplex", m)
}
