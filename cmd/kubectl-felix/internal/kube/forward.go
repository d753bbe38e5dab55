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

// dialTimeout is how long the API server and the kubelet are given to open a way to a pod.
const dialTimeout = 15 * time.Second

// Dial connects to a TCP port of a pod, through the API server.
func (a *API) Dial(ctx context.Context, pod string, port int32) (net.Conn, error) {
	t := target{resource: pods, sub: "portforward", name: pod}
	dialer, err := a.dialer(a.aim(a.rest(t).Post(), t).URL())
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
	go func() { // dialers know no contexts
		conn, protocol, err := dialer.Dial(portforward.PortForwardProtocolV1Name)
		switch {
		case err != nil:
			done <- result{err: a.explain("create", t, forbidden(err))}
		case protocol != portforward.PortForwardProtocolV1Name:
			done <- result{err: errors.Join(fmt.Errorf("connect to pod %s: the API server selected the unsupported port-forward protocol %q", pod, protocol), conn.Close())}
		default:
			c, err := open(conn, pod, port)
			done <- result{c, err}
		}
	}()
	select {
	case r := <-done:
		return r.conn, r.err
	case <-ctx.Done():
		go func() {
			if r := <-done; r.conn != nil {
				_ = r.conn.Close() // nobody wants it any more
			}
		}()
		return nil, fmt.Errorf("connect to pod %s: %w", pod, ctx.Err())
	}
}

// dialer tries websockets first, which more proxies let through, and then SPDY.
func (a *API) dialer(u *url.URL) (httpstream.Dialer, error) {
	transport, upgrader, err := spdy.RoundTripperFor(a.config)
	if err != nil {
		return nil, fmt.Errorf("kube: port-forward: %w", err)
	}
	old := spdy.NewDialerForStreaming(upgrader, &http.Client{Transport: transport}, http.MethodPost, u)
	tunnel, err := portforward.NewSPDYOverWebsocketDialerForStreaming(u, a.config)
	if err != nil {
		return nil, fmt.Errorf("kube: port-forward: %w", err)
	}
	return portforward.NewFallbackDialerForStreaming(tunnel, old, noWebsockets), nil
}

// noWebsockets says that something on the way does not let websockets through, or that they are not allowed: the older
// protocol may be.
func noWebsockets(err error) bool {
	return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err)
}

// forbidden makes the API server's refusal of an upgrade, which comes as text, one like all others.
func forbidden(err error) error {
	if !apierrors.IsForbidden(err) && strings.Contains(err.Error(), "forbidden") {
		return apierrors.NewForbidden(corev1.Resource(pods), "", err)
	}
	return err
}

// open makes a connection of the two streams that stand for one.
func open(conn httpstream.Connection, pod string, port int32) (net.Conn, error) {
	stream := func(kind string) (httpstream.Stream, error) {
		h := http.Header{}
		h.Set(corev1.StreamType, kind)
		h.Set(corev1.PortHeader, strconv.Itoa(int(port)))
		h.Set(corev1.PortForwardRequestIDHeader, "0")
		return conn.CreateStream(h)
	}
	complaints, err := stream(corev1.StreamTypeError)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("connect to pod %s: %w", pod, err), conn.Close())
	}
	_ = complaints.Close() // nothing is written to it
	data, err := stream(corev1.StreamTypeData)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("connect to pod %s: %w", pod, err), conn.Close())
	}
	c := &podConn{conn: conn, data: data, pod: pod, port: port}
	go c.listen(complaints)
	return c, nil
}

// podConn is a connection to a port of a pod. Deadlines do nothing: whoever has a context closes it.
type podConn struct {
	conn httpstream.Connection
	data httpstream.Stream
	pod  string
	port int32

	mu        sync.Mutex
	complaint error // what the kubelet had to say; guarded by mu
}

// listen waits for what the kubelet has to say, and ends the connection then.
func (c *podConn) listen(complaints io.Reader) {
	text, err := io.ReadAll(io.LimitReader(complaints, 4096))
	if err != nil || len(text) == 0 {
		return
	}
	c.mu.Lock()
	c.complaint = fmt.Errorf("connect to port %d of pod %s: %s", c.port, c.pod, strings.TrimSpace(string(text)))
	c.mu.Unlock()
	_ = c.conn.Close() // so that whoever reads hears of it
}

func (c *podConn) because(err error) error {
	if err == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.complaint != nil {
		return c.complaint
	}
	return err
}

// Read reads from the pod.
func (c *podConn) Read(b []byte) (int, error) {
	n, err := c.data.Read(b)
	return n, c.because(err)
}

// Write writes to the pod.
func (c *podConn) Write(b []byte) (int, error) {
	n, err := c.data.Write(b)
	return n, c.because(err)
}

// Close ends it, and the way through the API server.
func (c *podConn) Close() error {
	_ = c.data.Reset() // what was not sent yet must not hold anything up
	return c.conn.Close()
}

// LocalAddr is here, which has no address.
func (*podConn) LocalAddr() net.Addr { return podAddr("kubectl-felix") }

// RemoteAddr is the pod's name and the port.
func (c *podConn) RemoteAddr() net.Addr {
	return podAddr(net.JoinHostPort(c.pod, strconv.Itoa(int(c.port))))
}

// SetDeadline does nothing.
func (*podConn) SetDeadline(time.Time) error { return nil }

// SetReadDeadline does nothing.
func (*podConn) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline does nothing.
func (*podConn) SetWriteDeadline(time.Time) error { return nil }

type podAddr string

func (podAddr) Network() string  { return "pod" }
func (a podAddr) String() string { return string(a) }
