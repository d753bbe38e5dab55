package main

import (
	"bufio"
	"compress/gzip"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/gobwas/ws"

	"felix.dev/felix/internal/testkit/wstest"
)

// pageKind is a page's transport, and whether the page requires compression. Otherwise it offers none.
type pageKind struct{ webSocket, compressed bool }

// page is a connection to Felix for one subscription.
type page struct {
	pageKind
	server *sseServer
	conn   net.Conn       // nil on a WebSocket
	socket *wstest.Client // nil for an event stream
	close  func()
}

// countedConn counts the bytes that it reads.
type countedConn struct {
	net.Conn
	received *atomic.Int64
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received.Add(int64(n))
	return n, err
}

// connectPage opens a connection that closes when ctx ends. It adds its TLS records' bytes to received.
func (s *sseServer) connectPage(ctx context.Context, kind pageKind, received *atomic.Int64) (*page, error) {
	raw, err := (&net.Dialer{}).DialContext(ctx, "tcp", s.addr)
	if err != nil {
		return nil, err
	}
	p := &page{pageKind: kind, server: s, close: func() { _ = raw.Close() }} // the reader reports failures
	context.AfterFunc(ctx, p.close)
	conf := s.tls.Clone()
	conf.ServerName = "127.0.0.1"
	conn := tls.Client(countedConn{raw, received}, conf)
	if !kind.webSocket {
		p.conn = conn
		return p, conn.HandshakeContext(ctx)
	}
	dialer := ws.Dialer{NetDial: func(context.Context, string, string) (net.Conn, error) { return conn, nil }}
	if kind.compressed {
		dialer = wstest.OfferDeflate(dialer)
	}
	if p.socket, err = wstest.Dial(ctx, dialer, "ws://"+s.addr, nil); err != nil {
		return nil, err
	}
	if kind.compressed && !p.socket.Deflates() {
		return nil, errors.New("the broker declined permessage-deflate")
	}
	if end := p.socket.Authenticate("b", s.token); end.Status != http.StatusOK {
		return nil, fmt.Errorf("auth: %+v", end)
	}
	return p, nil
}

// subscribe returns the decoded event stream. credit applies to a WebSocket, where 0 selects the default.
func (p *page) subscribe(query string, credit int) (io.Reader, error) {
	s := p.server
	if p.webSocket {
		return p.socket.Start(wstest.Request{Op: http.MethodGet, Path: s.subscribePath + query, Credit: credit}), nil
	}
	encoding := "identity"
	if p.compressed {
		encoding = "gzip"
	}
	const request = "GET %s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nAccept-Encoding: %s\r\n\r\n"
	if _, err := fmt.Fprintf(p.conn, request, s.subscribePath+query, s.addr, s.token, encoding); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(bufio.NewReader(p.conn), nil) //nolint:bodyclose // the body ends with the connection
	switch {
	case err != nil:
		return nil, fmt.Errorf("subscribe: %w", err)
	case response.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("subscribe: %s", response.Status)
	case p.compressed:
		return gzip.NewReader(response.Body)
	}
	return response.Body, nil
}
