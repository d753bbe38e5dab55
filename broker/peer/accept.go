package peer

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"felix.dev/felix/broker/peer/pki"
	"felix.dev/felix/internal/base/sleep"
)

// acceptPause is the delay after a failed Accept, which gives file descriptors time to be released.
const acceptPause = 50 * time.Millisecond

func (t *Transport) acceptLoop() {
	for {
		raw, err := t.listener.Accept()
		switch {
		case err == nil:
			s := newSocket(raw, t.cfg.DeadAfter)
			if !t.trackHandshake(s) || !t.startGoroutine(func() { t.serveConn(s) }) {
				_ = s.Close() // the transport is closed, so drop the connection
			}
		case t.ctx.Err() != nil || errors.Is(err, net.ErrClosed):
			return
		default:
			t.cfg.Log.Warn("failed to accept peer connection", slog.Any("error", err))
			if sleep.For(t.ctx, acceptPause) != nil {
				return
			}
		}
	}
}

// trackHandshake registers a connection that has not yet sent its hello message. At MaxHandshakes it closes the oldest
// such connection, so that idle connections cannot lock out real peers. It returns false if the transport is closed.
func (t *Transport) trackHandshake(s *socket) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	if len(t.handshakes) >= t.cfg.MaxHandshakes {
		_ = t.handshakes[0].Close() // that connection's serveConn then fails and logs the error
		t.handshakes = slices.Delete(t.handshakes, 0, 1)
	}
	t.handshakes = append(t.handshakes, s)
	return true
}

func (t *Transport) untrackHandshake(s *socket) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.Index(t.handshakes, s); i >= 0 {
		t.handshakes = slices.Delete(t.handshakes, i, i+1)
	}
}

// serveConn completes the handshake of an incoming connection and runs its handler.
func (t *Transport) serveConn(s *socket) {
	c, err := t.serverHandshake(s)
	t.untrackHandshake(s)
	if err != nil {
		if t.ctx.Err() == nil {
			t.cfg.Log.Warn("peer connection refused", slog.String("from", s.RemoteAddr().String()), slog.Any("error", err))
		}
		return
	}
	t.handler(c.Kind)(c.ctx, c)
}

// serverHandshake performs the TLS handshake, reads the hello and responds. On error it closes the connection.
func (t *Transport) serverHandshake(s *socket) (*Conn, error) {
	if err := s.SetDeadline(time.Now().Add(t.cfg.HandshakeTimeout)); err != nil {
		_ = s.Close() // report the deadline error instead of a close error
		return nil, err
	}
	tlsConn := tls.Server(s, t.tlsConfig(x509.ExtKeyUsageClientAuth, ""))
	if err := tlsConn.HandshakeContext(t.ctx); err != nil {
		s.drain()
		return nil, err
	}
	h, err := readHello(tlsConn)
	if err != nil {
		reason := RefusedHello
		if _, ok := errors.AsType[versionError](err); ok {
			reason = RefusedVersion
		}
		if errors.Is(err, ErrProtocol) {
			t.reject(s, tlsConn, reason, err)
		}
		_ = s.Close() // report the hello's error instead of a close error
		return nil, fmt.Errorf("hello: %w", err)
	}
	c := &Conn{Conn: &corkedConn{Conn: tlsConn, socket: s}, tlsConn: tlsConn, Node: h.from, Kind: h.kind, Target: h.target, incoming: true, socket: s}
	reason, cause := t.validateHello(&h, tlsConn)
	if reason == 0 {
		reason, cause = t.register(c)
	}
	if reason != 0 {
		t.reject(s, tlsConn, reason, cause)
		return nil, fmt.Errorf("node %q, %v: %v: %w", h.from, h.kind, reason, cause)
	}
	ok := helloResponse{node: t.cfg.NodeID, cluster: t.cfg.Cluster()}
	if _, err := tlsConn.Write(ok.encode()); err != nil {
		c.abort()
		return nil, errors.Join(fmt.Errorf("hello response: %w", err), c.Close())
	}
	if err := tlsConn.SetDeadline(time.Time{}); err != nil {
		c.abort()
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// validateHello returns the reason for rejecting a hello, or 0 if its fields are acceptable.
func (t *Transport) validateHello(h *hello, tlsConn *tls.Conn) (Reason, error) {
	if t.cfg.Recovering != nil && t.cfg.Recovering() { // checked first, because RefusedCluster fences an old member
		return RefusedRecovering, fmt.Errorf("broker %s is recovering the cluster", t.cfg.NodeID)
	}
	if localCluster := t.cfg.Cluster(); h.cluster != "" && localCluster != "" && h.cluster != localCluster {
		return RefusedCluster, fmt.Errorf("local cluster is %q, but the hello names %q", localCluster, h.cluster)
	}
	if h.to != "" && h.to != t.cfg.NodeID {
		return RefusedNode, fmt.Errorf("local node is %q, but the hello is addressed to %q", t.cfg.NodeID, h.to)
	}
	// The index is safe, because the TLS handshake requires a peer certificate.
	if leaf := tlsConn.ConnectionState().PeerCertificates[0]; !pki.Names(leaf, h.from) {
		return RefusedCertificate, fmt.Errorf("the certificate names %v %v, but the hello is from %q", leaf.DNSNames, leaf.URIs, h.from)
	}
	return 0, nil
}

// reject responds to a hello with a rejection and closes the connection.
func (t *Transport) reject(s *socket, tlsConn *tls.Conn, reason Reason, cause error) {
	a := helloResponse{reason: reason, node: t.cfg.NodeID, cluster: t.cfg.Cluster(), message: truncateMessage(cause.Error())}
	if _, err := tlsConn.Write(a.encode()); err != nil {
		t.cfg.Log.Debug("failed to send the rejection reason to the peer", slog.Any("error", err))
	}
	s.shutdown(tlsConn)
}

func truncateMessage(message string) string {
	const limit = 512
	if len(message) > limit {
		return message[:limit]
	}
	return message
}
