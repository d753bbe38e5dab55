package kafka

import (
	"net"

	"felix.dev/felix/internal/transport/rawio"
)

// rawSocket reads and writes through package rawio, which saves a wake-up of the Go scheduler for each request. It
// allows one reader and one writer at a time.
type rawSocket struct {
	net.Conn

	reader rawio.Reader
	writer rawio.Writer
}

func newRawSocket(conn net.Conn) *rawSocket {
	s := &rawSocket{Conn: conn}
	s.reader.Init(conn)
	s.writer.Init(conn)
	return s
}

func (s *rawSocket) Read(p []byte) (int, error) { return s.reader.Read(p) }

func (s *rawSocket) Write(p []byte) (int, error) {
	n := s.writer.TryWrite(p)
	if n == len(p) {
		return n, nil
	}
	rest, err := s.Conn.Write(p[n:])
	return n + rest, err
}

func (s *rawSocket) writeParts(parts net.Buffers) (err error) {
	if len(parts) == 1 {
		_, err = s.Write(parts[0])
	} else {
		_, err = parts.WriteTo(s.Conn)
	}
	return err
}
