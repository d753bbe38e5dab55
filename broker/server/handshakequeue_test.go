package server

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/transport"
	"felix.dev/felix/internal/transport/tcpmux"
)

// eachTransport runs a test in simulated time for "quic" and "tcp".
func eachTransport(t *testing.T, test func(t *testing.T, name string)) {
	for _, name := range []string{"quic", "tcp"} {
		t.Run(name, func(t *testing.T) { simulate(t, func(t *testing.T) { test(t, name) }) })
	}
}

// connect completes a handshake over the named transport of the simulated network.
func (h *harness) connect(name string, conf *tls.Config) (transport.Conn, error) {
	if name == "tcp" {
		cfg := Config{}.WithDefaults()
		c, err := tcpmux.Dial(h.t.Context(), h.clientHost, h.server.Addr().String(), conf, tcpConfig(&cfg, newWindows(0)))
		if err != nil {
			return nil, err
		}
		h.t.Cleanup(func() { _ = c.CloseWithError(0, "") })
		return c, nil
	}
	return h.connectQUIC(conf, nil)
}

func (h *harness) connectQUIC(conf *tls.Config, settings *quic.Config) (transport.Conn, error) {
	socket, err := h.clientHost.ListenPacket("127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	endpoint := &quic.Transport{Conn: socket}
	h.t.Cleanup(func() { testkit.Must(h.t, errors.Join(endpoint.Close(), socket.Close())) })
	c, err := endpoint.Dial(h.t.Context(), h.server.Addr(), conf, settings)
	if err != nil {
		return nil, err
	}
	h.t.Cleanup(func() { _ = c.CloseWithError(0, "") })
	return transport.QUIC{Conn: c}, nil
}

// occupyTurns takes all handshake turns until the test calls release.
func (h *harness) occupyTurns() (release func()) {
	turns := h.server.socket.handshakes.turns
	for range cap(turns) {
		turns <- struct{}{}
	}
	return func() {
		for range cap(turns) {
			<-turns
		}
	}
}

func TestHandshakesTakeTurns(t *testing.T) {
	eachTransport(t, func(t *testing.T, name string) {
		var mu sync.Mutex
		var computing, peak int
		count := func(n int) {
			mu.Lock()
			defer mu.Unlock()
			computing += n
			peak = max(peak, computing)
		}
		h := start(t, func(c *Config) {
			certificate := c.Certificate
			c.Certificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
				count(1)
				defer count(-1)
				time.Sleep(maxHandshakeTurn / 2)
				return certificate(hello)
			}
		})
		var clients sync.WaitGroup
		for range handshakeTurns() + 4 {
			clients.Go(func() {
				if _, err := h.connect(name, clientTLS()); err != nil {
					t.Error(err)
				}
			})
		}
		clients.Wait()
		if peak != handshakeTurns() {
			t.Errorf("%d handshakes computed at once, want %d", peak, handshakeTurns())
		}
	})
}

func TestSilentPeersHoldNoHandshakeTurn(t *testing.T) {
	eachTransport(t, func(t *testing.T, name string) {
		h := start(t, nil)
		timeHandshake := func() time.Duration {
			begun := time.Now()
			_, err := h.connect(name, clientTLS())
			testkit.Must(t, err)
			return time.Since(begun)
		}
		alone := timeHandshake()
		for range 10 * handshakeTurns() {
			silent, err := h.clientHost.DialContext(t.Context(), "tcp", h.server.Addr().String())
			testkit.Must(t, err)
			t.Cleanup(func() { _ = silent.Close() })
		}
		if took := timeHandshake(); took >= alone+maxHandshakeTurn/2 {
			t.Errorf("a handshake took %v next to silent peers, and %v alone", took, alone)
		}
	})
}

func handshakeWait(cfg *Config, transport string) time.Duration {
	if transport == "tcp" {
		return maxQueueWait
	}
	return handshakeTimeout(cfg) / 2
}

func TestWaitForAHandshakeTurnIsLimited(t *testing.T) {
	eachTransport(t, func(t *testing.T, name string) {
		registry := prometheus.NewRegistry()
		m, err := metrics.New(registry)
		testkit.Must(t, err)
		h := start(t, func(c *Config) { c.Metrics = m })
		release, begun, limit := h.occupyTurns(), time.Now(), handshakeWait(&h.server.cfg, name)
		_, err = h.connect(name, clientTLS())
		if took := time.Since(begun); err == nil || took < limit || took > limit+time.Second/2 {
			t.Errorf("got %v after %v, want an error after %v", err, took, limit)
		}
		release()
		_, err = h.connect(name, clientTLS())
		testkit.Must(t, err)
		families, err := registry.Gather()
		testkit.Must(t, err)
		deferred := 0.0
		for _, f := range families {
			if f.GetName() == "felix_handshakes_deferred_total" {
				deferred = f.GetMetric()[0].GetCounter().GetValue()
			}
		}
		if deferred != 1 {
			t.Errorf("%v handshakes are counted as deferred, want 1", deferred)
		}
	})
}

func TestShutdownEndsWaitsForAHandshakeTurn(t *testing.T) {
	eachTransport(t, func(t *testing.T, name string) {
		h := start(t, nil)
		h.occupyTurns()
		begun, limit := time.Now(), handshakeWait(&h.server.cfg, name)
		failed := make(chan error)
		go func() {
			_, err := h.connect(name, clientTLS())
			failed <- err
		}()
		time.Sleep(limit / 4)
		h.stop()
		if err, took := <-failed, time.Since(begun); err == nil || took >= limit {
			t.Errorf("got %v after %v, want an error before %v", err, took, limit)
		}
	})
}

type peerAt struct{ last byte }

func (p peerAt) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, p.last)} }

func TestAddressesAlternateInTheHandshakeLine(t *testing.T) {
	simulate(t, func(t *testing.T) {
		line := newHandshakeQueue(1, prometheus.NewCounter(prometheus.CounterOpts{Name: "deferred"})).newLine().alternateAddresses()
		burst, other := peerAt{1}, peerAt{2}
		for line.semaphoreOf(other.RemoteAddr()) == line.semaphoreOf(burst.RemoteAddr()) {
			other.last++
		}
		var waiting sync.WaitGroup
		defer waiting.Wait()
		for range 100 {
			waiting.Go(func() { _, _ = line.awaitTurn(t.Context(), burst) }) // each holds its turn for maxHandshakeTurn
		}
		time.Sleep(maxHandshakeTurn / 2)
		begun := time.Now()
		_, err := line.awaitTurn(t.Context(), other)
		if took := time.Since(begun); err != nil || took > 3*maxHandshakeTurn {
			t.Errorf("another address got %v after %v", err, took)
		}
	})
}
