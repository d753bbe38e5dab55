package broker_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/wstest"
)

// slowLink limits the rate at which its connections read, until it is lifted.
type slowLink struct {
	bytesPerSecond int
	lifted         atomic.Bool
}

type slowConn struct {
	net.Conn
	link *slowLink
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), c.link.bytesPerSecond)])
	if !c.link.lifted.Load() {
		time.Sleep(time.Duration(n) * time.Second / time.Duration(c.link.bytesPerSecond))
	}
	return n, err
}

// openSocket opens a WebSocket over the link.
func (l *slowLink) openSocket(s *httpSite) *wstest.Client {
	s.t.Helper()
	return dialWebSocket(s.t, s.c, s.at, func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := httpTransport(s.t, s.c).DialContext(ctx, network, addr)
		return slowConn{conn, l}, err
	})
}

// withLargeRecords runs a test against a broker whose stream s has n records of the given size.
func withLargeRecords(t *testing.T, n, size int, test func(*testing.T, *httpSite), change ...func(*broker.Config)) {
	testkit.Simulate(t, func(t *testing.T) {
		s := &httpSite{t: t, c: newCluster(t)}
		s.core = s.c.AddStandalone("core", append([]func(*broker.Config){withHTTP}, change...)...).Start()
		s.at = s.core
		s.c.Net.SetTCPWindow(64 << 10)
		s.create("Durable", 1)
		c := s.core.Client()
		for range n {
			_, err := c.Publish(bounded(t), streamOf("s"), client.Message{Payload: []byte(strings.Repeat("x", size))})
			testkit.Must(t, err)
		}
		test(t, s)
	})
}

func TestCongestedWebSocketStaysOpen(t *testing.T) {
	for name, tt := range map[string]struct {
		subscriptions, records int
		renews                 bool
	}{
		"while it receives records": {subscriptions: 1, records: 150},
		// The broker reads no pong while its response waits behind the subscriptions.
		"while a response waits": {subscriptions: 100, records: 2, renews: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const size = 60 << 10
			withLargeRecords(t, tt.records, size, func(t *testing.T, s *httpSite) {
				socket := (&slowLink{bytesPerSecond: 64 << 10}).openSocket(s)
				var readers sync.WaitGroup
				for range tt.subscriptions {
					call := socket.Start(wstest.Request{Op: "GET", Path: socketStream + "events?from=earliest", Credit: 1 << 30})
					readers.Go(func() { _, _ = io.CopyN(io.Discard, call, int64(tt.records*size)) })
				}
				if time.Sleep(5 * time.Second); tt.renews {
					socket.Authenticate(simcluster.Tenant, s.c.Token)
				}
				readers.Wait()
				if _, end := socket.Start(wstest.Request{Op: "ping"}).Wait(); end.Status != http.StatusOK {
					t.Errorf("the connection has closed: %+v", end)
				}
			})
		})
	}
}
