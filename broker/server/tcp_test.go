package server

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/internal/base/filecache"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/transport"
	"felix.dev/felix/internal/transport/tcpmux"
)

func (h *harness) dialTCP(t *testing.T) (*tcpmux.Conn, error) {
	cfg := Config{}.WithDefaults()
	c, err := tcpmux.Dial(t.Context(), nil, h.server.Addr().String(), &tls.Config{InsecureSkipVerify: true}, tcpConfig(&cfg, newWindows(0)))
	if err == nil {
		t.Cleanup(func() {
			testkit.Must(t, c.CloseWithError(0, ""))
			<-c.Done()
		})
	}
	return c, err
}

func TestServesQUICWhenTCPPortIsTaken(t *testing.T) {
	addr := testkit.FreeAddr(t)
	taken, err := net.Listen("tcp", addr)
	testkit.Must(t, err)
	defer taken.Close()
	lines := newLogLines()
	h := start(t, func(c *Config) { c.Addr, c.Log = addr, slog.New(lines) })
	if !slices.ContainsFunc(lines.lines, func(r slog.Record) bool { return strings.Contains(r.Message, "serving QUIC only") }) {
		t.Error("no warning was logged")
	}
	h.dial().authed()
}

func TestTCPConnectionLimits(t *testing.T) {
	for name, limit := range map[string]func(*connLimiter){
		"total":            func(g *connLimiter) { g.max = 2 },
		"per address":      func(g *connLimiter) { g.perAddr = 2 },
		"file descriptors": func(g *connLimiter) { g.maxTCP = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			h := start(t, nil)
			g := h.server.connLimiter
			g.mu.Lock()
			limit(g)
			g.mu.Unlock()
			first, err := h.dialTCP(t)
			testkit.Must(t, err)
			h.dial().authed()
			if _, err := h.dialTCP(t); !transport.IsConnectionLimit(err) {
				t.Fatalf("a connection over the limit: got %v, want the limit", err)
			}
			testkit.Must(t, first.CloseWithError(0, ""))
			testkit.Eventually(t, "the slot is released", func() bool {
				_, err := h.dialTCP(t)
				return err == nil
			})
		})
	}
}

func TestTCPClientsAndShardLogsLeaveDescriptors(t *testing.T) {
	limit, clients, logs := tcpmux.OpenFileLimit(), start(t, nil).server.connLimiter.maxTCP, filecache.DefaultLimit()
	if limit-clients-logs < limit/8 {
		t.Errorf("clients may use %d and shard logs %d of %d descriptors", clients, logs, limit)
	}
}

func TestScarceTCPSlotsCountAsCrowded(t *testing.T) {
	h := start(t, nil)
	g := h.server.connLimiter
	g.mu.Lock()
	g.maxTCP = 4
	g.mu.Unlock()
	for i, want := range []bool{false, false, false, true} {
		_, err := h.dialTCP(t)
		testkit.Must(t, err)
		if got := g.crowded(); got != want {
			t.Errorf("crowded with %d of 4 TCP slots: %v, want %v", i+1, got, want)
		}
	}
}

func TestTCPAuthenticationTimeout(t *testing.T) {
	c, err := start(t, func(c *Config) { c.AuthTimeout = time.Millisecond }).dialTCP(t)
	testkit.Must(t, err)
	<-c.Done()
	if err := context.Cause(c.Context()); !errors.Is(err, &quic.ApplicationError{Remote: true, ErrorCode: closeAuthTimeout}) {
		t.Errorf("closed with %v", err)
	}
}

func TestTCPEnforcesClientCertificates(t *testing.T) {
	h := start(t, func(c *Config) { c.ClientAuth, c.ClientCAs = ClientAuthRequired, testkit.NewCA(t, "clients").Pool })
	if _, err := h.dialTCP(t); err == nil || !strings.Contains(err.Error(), "certificate required") {
		t.Errorf("got %v", err)
	}
}
