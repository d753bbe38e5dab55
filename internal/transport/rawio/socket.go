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

func (s *Socket) Read(p []byte) (int, error) { return s.reader.Read(p) }

func (s *Socket) Write(p []byte) (int, error) {
	n := s.writer.TryWrite(p)
	if n == len(p) {
		return n, nil
	}
	rest, err := s.Conn.Write(p[n:])
	return n + rest, err
}
