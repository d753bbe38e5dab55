package admin

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// pipeListener accepts in-memory connections, so that a server can run on the clock of synctest.
type pipeListener struct {
	backlog chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (*pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

func (l *pipeListener) dialFrom(t *testing.T, ip string) net.Conn {
	t.Helper()
	client, server := net.Pipe()
	t.Cleanup(func() { _ = client.Close() })
	l.backlog <- pipeConn{server, &net.TCPAddr{IP: net.ParseIP(ip), Port: 2}}
	synctest.Wait()
	return client
}

type pipeConn struct {
	net.Conn
	remote net.Addr
}

func (c pipeConn) RemoteAddr() net.Addr { return c.remote }

// A client that opens connections and sends nothing does not delay probes.
func TestIdleConnectionsDoNotStarveProbes(t *testing.T) {
	cfg := newTestServer(t).cfg // opens a real socket, which would stop the clock of synctest
	synctest.Test(t, func(t *testing.T) { probeBesideIdleConnections(t, cfg) })
}

func probeBesideIdleConnections(t *testing.T, cfg Config) {
	t.Helper()
	cfg.MaxConnections, cfg.ShutdownTimeout = 16, 40*time.Second
	ln := &pipeListener{backlog: make(chan net.Conn, 64), closed: make(chan struct{})}
	stop, done := serve(t, cfg, ln)
	addr := ln.Addr().String()
	const stranger = "127.0.0.2"
	for range 40 {
		ln.dialFrom(t, stranger)
	}
	begun := time.Now()
	client := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return ln.dialFrom(t, "127.0.0.1"), nil },
	}}
	for range 8 {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/healthz", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
	}
	if took := time.Since(begun); took > readHeaderTimeout-time.Second {
		t.Errorf("8 probes took %s", took)
	}
	// A further connection from the same address is closed immediately.
	c := ln.dialFrom(t, stranger)
	_ = c.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := c.Read(make([]byte, 1)); err == nil || errors.Is(err, net.ErrClosed) || isTimeout(err) {
		t.Errorf("got %v, want the end of the connection", err)
	}
	// The idle connections do not delay shutdown.
	begun = time.Now()
	stop()
	if err := wait(t, done); err != nil {
		t.Error(err)
	}
	if took := time.Since(begun); took > cfg.ShutdownTimeout/2 {
		t.Errorf("the end took %s", took)
	}
}

func isTimeout(err error) bool {
	n, ok := errors.AsType[net.Error](err)
	return ok && n.Timeout()
}

func TestAddressLimitReleasesSlots(t *testing.T) {
	ln := limitAddresses(listen(t), 1)
	defer ln.Close()
	for range 3 {
		client := dialFrom(t, "127.0.0.1", ln.Addr().String())
		c, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if n := ln.open[remoteAddr(c)]; n != 1 {
			t.Errorf("%d open", n)
		}
		_ = c.Close()
		_ = c.Close() // net/http may close a connection twice
		if _, err := io.ReadAll(client); err != nil {
			t.Error(err)
		}
	}
	if len(ln.open) != 0 {
		t.Errorf("left: %v", ln.open)
	}
}

// dialFrom connects from a loopback address and sends nothing.
func dialFrom(t *testing.T, from, to string) net.Conn {
	t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}, Timeout: 5 * time.Second}
	c, err := d.DialContext(t.Context(), "tcp", to)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}
