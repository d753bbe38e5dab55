package tcpmux

import (
	"crypto/tls"
	"io"
	"reflect"
	"sync"

	"felix.dev/felix/internal/prefetch"
)

// AddToPrefetch adds the memory that TryWriteAll uses.
func (s *stream) AddToPrefetch(l *prefetch.List) {
	c := s.conn
	l.AddPath(s)
	l.AddPath(c)
	l.Add(s.ctx, c.turn)
	addWritePath(l, c.secure, c.socket)
}

// PrefetchPush adds the memory that Push uses. The caller must have called Detach.
func (c *PushConn) PrefetchPush(l *prefetch.List, top io.Writer) {
	l.Add(c)
	addWritePath(l, top, c.socket.Load())
}

func addWritePath(l *prefetch.List, top io.Writer, s *socket) {
	l.Add(s, &s.direct)
	conn, ok := top.(*tls.Conn)
	if !ok || !privateTLSAccess {
		return
	}
	if mu := tlsWriteLock(conn); mu != nil { // a key update replaces the cipher under this lock; no write to s blocks
		mu.Lock()
		defer mu.Unlock()
		l.AddPath(conn, "out", "cipher", "aead")
	}
}

// tlsWriteLock returns the private lock of a connection's sending half, or nil if a Go release has changed it.
func tlsWriteLock(conn *tls.Conn) *sync.Mutex {
	out := reflect.ValueOf(conn).Elem().FieldByName("out")
	if out.Kind() != reflect.Struct {
		return nil
	}
	if mu := out.FieldByName("Mutex"); mu.IsValid() && mu.Type() == reflect.TypeFor[sync.Mutex]() {
		return (*sync.Mutex)(mu.Addr().UnsafePointer())
	}
	return nil
}
