package httpapi

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"felix.dev/felix/internal/transport/tcpmux"
)

// sink is the body of an event stream. Only wait may run concurrently with the other methods.
type sink interface {
	// writable reports whether the next write is certain not to block.
	writable() bool
	write(context.Context, []byte) error
	// finish ends the body cleanly.
	finish(context.Context)
	// wait blocks until the client disconnects or the context ends, and then interrupts any write.
	wait(context.Context)
}

// connSink is a hijacked HTTP/1 connection. The body ends with the connection, so events need no chunk framing.
type connSink struct {
	raw     *tcpmux.PushConn
	conn    net.Conn // raw, or TLS over it
	timeout time.Duration
	// promised is the last result of writable. Memory pressure can make raw unwritable before the write that follows.
	promised bool
}

// hijack takes over the request's connection. It returns nil for HTTP/2, or if the request did not come via Listener.
func hijack(w http.ResponseWriter, r *http.Request, timeout time.Duration) *connSink {
	conn, ok := r.Context().Value(connKey{}).(*admittedConn)
	if !ok {
		return nil
	}
	top, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil
	}
	conn.Detach()
	return &connSink{raw: &conn.PushConn, conn: top, timeout: timeout}
}

func responseHead(header http.Header) []byte {
	head := bytes.NewBufferString("HTTP/1.1 200 OK\r\nConnection: close\r\n")
	_ = header.Write(head) // writing to a bytes.Buffer cannot fail
	return append(head.Bytes(), "\r\n"...)
}

func (s *connSink) writable() bool {
	s.promised = s.raw.Writable()
	return s.promised
}

func (s *connSink) write(ctx context.Context, b []byte) error {
	if s.promised {
		s.promised = false
	} else if err := s.raw.AwaitWritable(ctx, s.timeout); err != nil {
		return err
	}
	return s.raw.Push(s.conn, b)
}

func (s *connSink) finish(ctx context.Context) {
	err := s.raw.AwaitWritable(ctx, s.timeout)
	if secure, ok := s.conn.(*tls.Conn); ok && err == nil {
		_ = secure.CloseWrite() // best effort, because the connection is closed next
	}
}

func (s *connSink) wait(ctx context.Context) {
	defer context.AfterFunc(ctx, func() { _ = s.raw.Close() })()
	s.raw.AwaitClose()
	_ = s.conn.Close() // releases the connection's slot
}

// responseSink writes through net/http when the connection cannot be hijacked.
type responseSink struct {
	w        http.ResponseWriter
	control  *http.ResponseController // its deadline methods fail only on a closed connection
	timeout  time.Duration
	finished atomic.Bool
}

func (*responseSink) writable() bool { return false }

func (s *responseSink) write(ctx context.Context, b []byte) error {
	deadline := time.Now().Add(s.timeout)
	_ = s.control.SetWriteDeadline(deadline)
	err := ctx.Err() // check ctx, because the new deadline may have overwritten the expired one that wait set
	if err == nil {
		_, err = s.w.Write(b)
	}
	if err == nil {
		err = s.control.Flush()
	}
	if err == nil {
		_ = s.control.SetWriteDeadline(time.Time{}) // clear the deadline, or HTTP/2 would reset the idle stream
	} else if time.Now().After(deadline) {
		return os.ErrDeadlineExceeded
	}
	return err
}

func (s *responseSink) finish(context.Context) {
	_ = s.control.SetWriteDeadline(time.Now().Add(s.timeout))
	s.finished.Store(true)
}

func (s *responseSink) wait(ctx context.Context) {
	<-ctx.Done()
	if !s.finished.Load() {
		_ = s.control.SetWriteDeadline(time.Unix(1, 0))
	}
}
