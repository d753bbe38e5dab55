package kube

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/transport/spdy"
	"k8s.io/streaming/pkg/httpstream"
)

const dialTimeout = 15 * time.Second

// Dial connects to a TCP port of a pod through the API server, and fails after dialTimeout.
func (a *API) Dial(ctx context.Context, pod string, port int32) (net.Conn, error) {
	if err := ctx.Err(); err != nil { // a dial that has started cannot be cancelled
		return nil, fmt.Errorf("connect to pod %s: %w", pod, err)
	}
	t := target{resource: pods, subresource: "portforward", name: pod}
	dialer, err := a.dialer(a.withTarget(a.restClient(t).Post(), t).URL())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	done := make(chan result, 1)
	// Dial in a goroutine, because httpstream.Dialer cannot be cancelled through a context.
	go func() {
		conn, protocol, err := dialer.Dial(portforward.PortForwardProtocolV1Name)
		switch {
		case err != nil:
			done <- result{err: a.translateError("create", t, normalizeForbidden(err))}
		case protocol != portforward.PortForwardProtocolV1Name:
			done <- result{err: errors.Join(fmt.Errorf("connect to pod %s: the API server selected the unsupported port-forward protocol %q", pod, protocol), conn.Close())}
		default:
			c, err := newPodConn(conn, pod, port)
			done <- result{c, err}
		}
	}()
	select {
	case r := <-done:
		return r.conn, r.err
	case <-ctx.Done():
		go func() {
			if r := <-done; r.conn != nil {
				_ = r.conn.Close() // the dial timed out or was cancelled, so no caller will use this connection
			}
		}()
		return nil, fmt.Errorf("connect to pod %s: %w", pod, ctx.Err())
	}
}

// dialer returns a dialer that tries WebSockets, which more proxies support, and falls back to SPDY.
func (a *API) dialer(u *url.URL) (httpstream.Dialer, error) {
	transport, upgrader, err := spdy.RoundTripperFor(a.config)
	if err != nil {
		return nil, fmt.Errorf("kube: port-forward: %w", err)
	}
	legacy := spdy.NewDialerForStreaming(upgrader, &http.Client{Transport: transport}, http.MethodPost, u)
	tunnel, err := portforward.NewSPDYOverWebsocketDialerForStreaming(u, a.config)
	if err != nil {
		return nil, fmt.Errorf("kube: port-forward: %w", err)
	}
	return portforward.NewFallbackDialerForStreaming(tunnel, legacy, websocketsUnavailable), nil
}

// websocketsUnavailable reports whether a proxy or the API server rejected WebSockets, so that SPDY is worth trying.
func websocketsUnavailable(err error) bool {
	return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err)
}

// normalizeForbidden converts a rejected protocol upgrade, which arrives as plain text, to a Forbidden status error.
func normalizeForbidden(err error) error {
	if !apierrors.IsForbidden(err) && strings.Contains(err.Error(), "forbidden") {
		return apierrors.NewForbidden(corev1.Resource(pods), "", err)
	}
	return err
}

// newPodConn creates the error and data streams of a port-forward and wraps them in a net.Conn.
func newPodConn(conn httpstream.Connection, pod string, port int32) (net.Conn, error) {
	stream := func(kind string) (httpstream.Stream, error) {
		h := http.Header{}
		h.Set(corev1.StreamType, kind)
		h.Set(corev1.PortHeader, strconv.Itoa(int(port)))
		h.Set(corev1.PortForwardRequestIDHeader, "0")
		return conn.CreateStream(h)
	}
	errStream, err := stream(corev1.StreamTypeError)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("connect to pod %s: %w", pod, err), conn.Close())
	}
	_ = errStream.Close() // close the sending side, because the error stream is only read
	data, err := stream(corev1.StreamTypeData)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("connect to pod %s: %w", pod, err), conn.Close())
	}
	c := &podConn{conn: conn, data: data, pod: pod, port: port}
	go c.watchErrors(errStream)
	return c, nil
}

// podConn is a connection to a pod's port. It does not support deadlines, so callers must close it to cancel I/O.
type podConn struct {
	conn httpstream.Connection
	data httpstream.Stream
	pod  string
	port int32

	mu         sync.Mutex
	kubeletErr error // error from the kubelet; guarded by mu
}

// watchErrors records an error from the kubelet's error stream and then closes the connection.
func (c *podConn) watchErrors(errStream io.Reader) {
	text, err := io.ReadAll(io.LimitReader(errStream, 4096))
	if err != nil || len(text) == 0 {
		return
	}
	c.mu.Lock()
	c.kubeletErr = fmt.Errorf("connect to port %d of pod %s: %s", c.port, c.pod, strings.TrimSpace(string(text)))
	c.mu.Unlock()
	_ = c.conn.Close() // unblocks pending reads
}

func (c *podConn) preferKubeletError(err error) error {
	if err == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.kubeletErr != nil {
		return c.kubeletErr
	}
	return err
}

func (c *podConn) Read(b []byte) (int, error) {
	n, err := c.data.Read(b)
	return n, c.preferKubeletError(err)
}

func (c *podConn) Write(b []byte) (int, error) {
	n, err := c.data.Write(b)
	return n, c.preferKubeletError(err)
}

// Close closes the connection and its port-forward.
func (c *podConn) Close() error {
	_ = c.data.Reset() // reset the stream, so that unsent data does not delay the close
	return c.conn.Close()
}

// LocalAddr returns a placeholder, because a port-forward has no local address.
func (*podConn) LocalAddr() net.Addr { return podAddr("kubectl-felix") }

// RemoteAddr returns the pod's name and the port.
func (c *podConn) RemoteAddr() net.Addr {
	return podAddr(net.JoinHostPort(c.pod, strconv.Itoa(int(c.port))))
}

func (*podConn) SetDeadline(time.Time) error { return nil }

func (*podConn) SetReadDeadline(time.Time) error { return nil }

func (*podConn) SetWriteDeadline(time.Time) error { return nil }

type podAddr string

func (podAddr) Network() string  { return "pod" }
func (a podAddr) String() string { return string(a) }
