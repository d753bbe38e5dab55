package clients

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/internal/brokertest"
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
	return brokertest.DialWebSocket(s.t, s.c, s.at, func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := brokertest.HTTPTransport(s.t, s.c).DialContext(ctx, network, addr)
		return slowConn{conn, l}, err
	})
}

// withLargeRecords runs a test against a broker whose stream s has n records of the given size.
func withLargeRecords(t *testing.T, n, size int, test func(*testing.T, *httpSite), change ...func(*broker.Config)) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newHTTPSite(t, append([]func(*broker.Config){brokertest.WithHTTP}, change...)...)
		s.c.Net.SetTCPWindow(64 << 10)
		s.create("Durable", 1)
		c := s.core.Client()
		for range n {
			_, err := c.Publish(brokertest.Bounded(t), brokertest.StreamOf("s"), client.Message{Payload: []byte(strings.Repeat("x", size))})
			testkit.Must(t, err)
		}
		test(t, s)
	})
}

func (s *httpSite) wantPage() {
	s.t.Helper()
	response := httpGet(s.t, s.c, s.at, "records?limit=1")
	defer func() { _ = response.Body.Close() }()
	if body, err := io.ReadAll(response.Body); response.StatusCode != http.StatusOK || err != nil {
		s.t.Errorf("got status %d, %.200s, %v", response.StatusCode, body, err)
	}
}

var pageRequest = wstest.Request{Op: "GET", Path: brokertest.SocketStream + "records?limit=1"}

func TestSlowWebSocketBlocksNoOtherPageRead(t *testing.T) {
	for _, size := range []int{200 << 10, 5 << 20} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			withLargeRecords(t, 1, size, func(_ *testing.T, s *httpSite) {
				link := &slowLink{bytesPerSecond: 16 << 10}
				socket := link.openSocket(s)
				for range 100 {
					socket.Start(pageRequest)
				}
				time.Sleep(time.Second)
				s.wantPage()
			})
		})
	}
}

func TestPipelinedPageReadsWaitTheirTurn(t *testing.T) {
	withLargeRecords(t, 1, 100<<10, func(t *testing.T, s *httpSite) {
		socket := (&slowLink{bytesPerSecond: 1 << 20}).openSocket(s)
		var calls []*wstest.Call
		for range 128 {
			calls = append(calls, socket.Start(pageRequest))
		}
		for i, call := range calls {
			if _, end := call.Wait(); end.Status != http.StatusOK {
				t.Fatalf("page %d: %+v", i, end)
			}
		}
	})
}

func TestWebSocketResponseHasADeadline(t *testing.T) {
	withLargeRecords(t, 1, 900<<10, func(t *testing.T, s *httpSite) {
		link := &slowLink{bytesPerSecond: 16 << 10}
		socket := link.openSocket(s)
		if _, end := socket.Start(pageRequest).Wait(); end.Error.Detail.Reason != "response_timeout" {
			t.Errorf("got %+v, want response_timeout", end)
		}
		link.lifted.Store(true)
		if _, end := socket.Start(pageRequest).Wait(); end.Status != http.StatusOK {
			t.Errorf("the next request: %+v", end)
		}
	})
}

func TestCongestedWebSocketStaysOpen(t *testing.T) {
	testkit.Long(t)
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
					call := socket.Start(wstest.Request{Op: "GET", Path: brokertest.SocketStream + "events?from=earliest", Credit: 1 << 30})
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

func TestStalledHTTP2ResponsesBlockNoOtherPageRead(t *testing.T) {
	withLargeRecords(t, 1, 200<<10, func(t *testing.T, s *httpSite) {
		pem, err := os.ReadFile(s.c.CAFile)
		testkit.Must(t, err)
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(pem)
		newPageReader := func() func() (*http.Response, error) {
			transport := &http.Transport{
				DialContext: brokertest.HTTPTransport(t, s.c).DialContext, TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "localhost"},
				ForceAttemptHTTP2: true, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 16 << 10},
			}
			t.Cleanup(transport.CloseIdleConnections)
			return func() (*http.Response, error) {
				r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, s.at.Broker().HTTPURL()+pageRequest.Path, nil)
				r.Header.Set("Authorization", "Bearer "+s.c.Token)
				return transport.RoundTrip(r)
			}
		}
		wantPage := func(read func() (*http.Response, error)) {
			response, err := read()
			testkit.Must(t, err)
			testkit.Must(t, response.Body.Close())
			if response.StatusCode != http.StatusOK || response.ProtoMajor != 2 {
				t.Errorf("got status %d over %s", response.StatusCode, response.Proto)
			}
		}
		stalled := newPageReader() //nolint:bodyclose // its callers close the bodies
		wantPage(stalled)          // opens the connection that the following requests share
		var requests sync.WaitGroup
		t.Cleanup(requests.Wait)
		for range 100 {
			requests.Go(func() {
				if response, err := stalled(); err == nil {
					<-t.Context().Done()
					_ = response.Body.Close()
				}
			})
		}
		time.Sleep(time.Second)
		wantPage(newPageReader()) //nolint:bodyclose // wantPage closes it
	}, func(cfg *broker.Config) { cfg.HTTP.Plaintext = false })
}
