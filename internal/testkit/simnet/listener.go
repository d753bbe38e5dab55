package simnet

import (
	"net"
	"syscall"
	"time"
)

type listener struct {
	host    *Host
	addr    *net.TCPAddr
	backlog []*conn
	closed  bool
	changed signal
}

// Listen implements network.Host.
func (h *Host) Listen(addr string) (net.Listener, error) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	port, err := h.bind("tcp", addr, func(port int) bool { return h.n.listeners[port] != nil })
	if err != nil {
		return nil, err
	}
	l := &listener{host: h, addr: &net.TCPAddr{IP: loopback, Port: port}}
	h.n.listeners[port] = l
	return l, nil
}

// connect returns the dialer's end of a new connection. The caller holds mu.
func (l *listener) connect(from *Host) *conn {
	n := from.n
	dialer := &conn{host: from, addr: &net.TCPAddr{IP: loopback, Port: n.allocatePort(from.name)}}
	dialer.peer = &conn{host: l.host, addr: l.addr, peer: dialer}
	n.conns[dialer], n.conns[dialer.peer] = struct{}{}, struct{}{}
	l.backlog = append(l.backlog, dialer.peer)
	l.changed.notify()
	return dialer
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	n := l.host.n
	n.mu.Lock()
	defer n.mu.Unlock()
	for len(l.backlog) == 0 {
		if l.closed {
			return nil, opError("accept", "tcp", net.ErrClosed)
		}
		n.wait(&l.changed, time.Time{}, time.Time{})
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.host.n.mu.Lock()
	defer l.host.n.mu.Unlock()
	l.close()
	return nil
}

func (l *listener) close() {
	if l.closed {
		return
	}
	for _, c := range l.backlog {
		c.fail(syscall.ECONNRESET)
	}
	l.closed, l.backlog = true, nil
	delete(l.host.n.listeners, l.addr.Port)
	l.changed.notify()
}
