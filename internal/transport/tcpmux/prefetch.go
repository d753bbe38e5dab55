package tcpmux

import (
	"crypto/tls"
	"io"

	"felix.dev/felix/internal/transport/prefetch"
)

// AddToPrefetch adds the memory that TryWriteAll uses.
func (s *stream) AddToPrefetch(l *prefetch.List) {
	c := s.conn
	l.AddObject(s)
	l.AddObject(c)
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
	if conn, ok := top.(*tls.Conn); ok {
		l.Add(conn)
	}
}
