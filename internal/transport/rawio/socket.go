package rawio

import "net"

// Socket is a connection that reads with a Reader, and tries a Writer before it blocks in a write. It allows one reader
// and one writer at a time, and must not be copied after Init.
type Socket struct {
	net.Conn

	reader Reader
	writer Writer
}

// Init attaches s to conn.
func (s *Socket) Init(conn net.Conn) {
	s.Conn = conn
	s.reader.Init(conn)
	s.writer.Init(conn)
}

// Account charges the socket's undelivered data to budget, which may be nil. Call it before the first write.
func (s *Socket) Account(budget Budget) *SendQueue {
	s.writer.Queue = NewSendQueue(s.Conn, budget)
	return s.writer.Queue
}

// LimitUnsent calls Writer.LimitUnsent. A limit of 0 restores the system's default.
func (s *Socket) LimitUnsent(bytes int) { s.writer.LimitUnsent(bytes) }

func (s *Socket) Read(p []byte) (int, error) { return s.reader.Read(p) }

func (s *Socket) Write(p []byte) (int, error) { return s.writer.WriteAll(s.Conn, p) }

// WriteAll writes p to conn, to which w is attached. It blocks only for the part that TryWrite leaves.
func (w *Writer) WriteAll(conn net.Conn, p []byte) (int, error) {
	n := w.TryWrite(p)
	if n == len(p) {
		return n, nil
	}
	rest, err := conn.Write(p[n:])
	w.Queue.Wrote(rest)
	return n + rest, err
}
