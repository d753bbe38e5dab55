package peer

import (
	"crypto/tls"
	"io"
	"net"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/bufpool"
	"felix.dev/felix/internal/base/iolock"
	"felix.dev/felix/internal/transport/network"
	"felix.dev/felix/internal/transport/rawio"
)

const (
	// recordBytes is the plaintext size of a full TLS record.
	recordBytes = 16 << 10
	// corkBytes limits the plaintext sent in one system call, so that the encrypted data fits a 128 KiB buffer.
	corkBytes = 7 * recordBytes
)

// socket is the net.Conn under TLS. Between cork and uncork it buffers writes, to send them in one system call.
type socket struct {
	rawio.Socket
	closing atomic.Bool

	mu     iolock.Mutex    // held while writing
	corked *bufpool.Buffer // collects the writes between cork and uncork; otherwise nil
	err    error           // the first write error, after which the TLS stream is incomplete
}

func newSocket(conn net.Conn, deadAfter time.Duration) *socket {
	if simulated, ok := conn.(network.UserTimeout); ok {
		simulated.SetUserTimeout(deadAfter)
	}
	s := new(socket)
	s.Init(conn)
	return s
}

func (s *socket) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.corked != nil {
		s.corked.B = append(s.corked.B, p...)
		return len(p), nil
	}
	return s.send(p)
}

func (s *socket) cork() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.corked = bufpool.Take(corkBytes + recordBytes)
}

func (s *socket) uncork() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	buf := s.corked
	defer buf.Give()
	s.corked = nil
	_, err := s.send(buf.B)
	return err
}

// send writes all of p. The caller holds mu.
func (s *socket) send(p []byte) (n int, _ error) {
	if s.err == nil {
		n, s.err = s.Socket.Write(p)
	}
	return n, s.err
}

// SetWriteDeadline sets the write deadline. During Close it shortens the time that TLS allows for its closing alert, so
// that an unresponsive peer does not block Close.
func (s *socket) SetWriteDeadline(at time.Time) error {
	if latest := time.Now().Add(closeAlertTimeout); s.closing.Load() && at.After(latest) {
		at = latest
	}
	return s.Conn.SetWriteDeadline(at)
}

// shutdown closes a socket after the final message was written.
func (s *socket) shutdown(tlsConn *tls.Conn) {
	s.closing.Store(true)
	_ = tlsConn.CloseWrite() // if the TLS closing alert fails, drain still closes the socket
	s.drain()
}

// drain half-closes the socket, discards pending input and then closes the socket. Closing with unread input would
// reset the connection before the peer can read the data already sent.
func (s *socket) drain() {
	if tcp, ok := s.Conn.(*net.TCPConn); ok && tcp.CloseWrite() == nil && tcp.SetReadDeadline(time.Now().Add(drainTimeout)) == nil {
		_, _ = io.CopyN(io.Discard, tcp, drainBytes)
	}
	_ = s.Close()
}
