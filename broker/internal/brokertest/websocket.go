package brokertest

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/gobwas/ws"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

// SocketStream is the prefix of the HTTP paths of the stream s.
const SocketStream = "/v1/streams/dev/default/s/"

// HTTPTransport returns a transport that uses the cluster's simulated network.
func HTTPTransport(t *testing.T, c *simcluster.Cluster) *http.Transport {
	t.Helper()
	transport, ok := c.HTTP().Transport.(*http.Transport)
	if !ok {
		t.Fatal("the cluster's HTTP client has no dialer")
	}
	return transport
}

// OpenWebSocket returns an authenticated WebSocket to a node.
func OpenWebSocket(t *testing.T, c *simcluster.Cluster, at *simcluster.Node) *wstest.Client {
	t.Helper()
	return DialWebSocket(t, c, at, HTTPTransport(t, c).DialContext)
}

// DialWebSocket is like OpenWebSocket, but connects with dial.
func DialWebSocket(t *testing.T, c *simcluster.Cluster, at *simcluster.Node, dial func(context.Context, string, string) (net.Conn, error)) *wstest.Client {
	t.Helper()
	socket, err := wstest.Dial(Bounded(t), ws.Dialer{NetDial: dial}, "ws://"+strings.TrimPrefix(at.Broker().HTTPURL(), "http://"), nil)
	testkit.Must(t, err)
	t.Cleanup(socket.Close)
	if end := socket.Authenticate("dev", c.Token); end.Status != http.StatusOK {
		t.Fatalf("auth: %+v", end)
	}
	return socket
}

// WantSocketEvent checks that the next event has the type kind and contains data.
func WantSocketEvent(t *testing.T, events *ssetest.Reader, kind, data string) {
	t.Helper()
	if e, err := events.Next(); err != nil || e.Type != kind || !strings.Contains(e.Data, data) {
		t.Fatalf("got %+v, %v; want %q with %q", e, err, kind, data)
	}
}
