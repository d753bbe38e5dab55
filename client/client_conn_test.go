package client

import (
	"context"
	"errors"
	"net"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/dialer"
	"felix.dev/felix/client/internal/fakebroker"
	"felix.dev/felix/client/internal/tokencache"
	"felix.dev/felix/internal/testkit"
)

// silenceBroker kills a broker but keeps its UDP port open, as the failure of a host or network would appear.
func silenceBroker(t *testing.T, b *fakebroker.Broker) {
	t.Helper()
	b.Kill()
	socket, err := (&net.ListenConfig{}).ListenPacket(t.Context(), "udp", b.Addr())
	testkit.Must(t, err)
	t.Cleanup(func() { _ = socket.Close() })
}

func TestOpenPortIsNotReportedClosed(t *testing.T) {
	t.Parallel()
	brokers, _ := cluster(t, fakebroker.Hooks{})
	silenceBroker(t, brokers[0])
	if dialer.PortClosed(t.Context(), nil, brokers[0].Addr()) {
		t.Error("the port of a silent broker counts as closed")
	}
}

func TestSubscriberDetectsClosedPortBeforeAnyTimeout(t *testing.T) {
	t.Parallel()
	brokers, store := cluster(t, fakebroker.Hooks{}, fakebroker.Hooks{})
	cfg := configFor(brokers...)
	cfg.IdleTimeout, cfg.SilenceTimeout = time.Hour, time.Hour
	c := dialFirst(t, cfg)
	sub := subscribe(t, c, demo, SubscribeConfig{})
	store.Append(demoKey, payloads(1)...)
	next(t, sub, 1)
	cn, err := c.pool.Get(t.Context(), brokers[0].Addr(), false)
	testkit.Must(t, err)
	brokers[0].Kill()
	store.Append(demoKey, []byte("r1"))
	if diff := cmp.Diff(listed(1, 2), next(t, sub, 1)); diff != "" {
		t.Errorf("after the kill (-want +got):\n%s", diff)
	}
	if isA[*quic.IdleTimeoutError](cn.Err()) {
		t.Errorf("the connection ended with %v", cn.Err())
	}
}

func TestDialFailsFastOnlyIfTheBrokerIsNotStarting(t *testing.T) {
	t.Parallel()
	brokers, _ := cluster(t, fakebroker.Hooks{}, fakebroker.Hooks{}, fakebroker.Hooks{})
	connected, configured, learned := brokers[0].Addr(), brokers[1].Addr(), brokers[2].Addr()
	brokers[1].Kill()
	brokers[2].Kill()
	cfg := configFor(brokers[:2]...)
	cfg.DialTimeout, cfg.DialStagger = time.Hour, time.Hour
	c := dial(t, cfg)
	c.pool.Learn(learned)
	if !c.pool.FailsFast(connected) || c.pool.FailsFast(configured) {
		t.Error("only a configured broker that was never reached may still be starting")
	}
	if _, err := c.pool.Get(t.Context(), learned, false); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("dialing a dead broker: %v", err)
	}
}

func TestDialMovesOnFromAClosedPort(t *testing.T) {
	t.Parallel()
	for _, transport := range []Transport{Transport(testkit.Transport()), TransportAuto, TransportPreferTCP} {
		t.Run(string(transport), func(t *testing.T) {
			t.Parallel()
			brokers, _ := cluster(t, fakebroker.Hooks{}, fakebroker.Hooks{})
			brokers[0].Kill()
			cfg := configFor(brokers...)
			cfg.Transport, cfg.DialTimeout, cfg.DialStagger = transport, time.Hour, time.Hour
			c, err := Dial(testContext(t), cfg)
			if err != nil {
				t.Fatalf("dial with a dead first address: got %v, want a connection to the second", err)
			}
			testkit.Must(t, c.Close())
		})
	}
}

// The only configured address can be a name with an IP address for each broker.
func TestDialMovesOnFromAClosedPortOfAName(t *testing.T) {
	t.Parallel()
	brokers, _ := cluster(t, fakebroker.Hooks{})
	ip, name := brokers[0].Addr(), net.JoinHostPort("localhost", strconv.Itoa(brokers[0].Port()))
	for addr, want := range map[string]dialer.OnClosedPort{ip: dialer.KeepDialing, name: dialer.DialNext} {
		cfg := configFor(brokers...)
		cfg.Addrs, cfg.DialTimeout = []string{addr}, time.Hour
		c, err := Dial(testContext(t), cfg)
		testkit.Must(t, err)
		if got := c.onClosedPort(addr, ip); got != want {
			t.Errorf("action for a closed port of %s: got %d, want %d", addr, got, want)
		}
		testkit.Must(t, c.Close())
	}
}

func TestSubscriberDetectsDeadBrokerWithoutKeepAlive(t *testing.T) {
	t.Parallel()
	brokers, store := cluster(t, fakebroker.Hooks{}, fakebroker.Hooks{})
	cfg := configFor(brokers...)
	cfg.KeepAlive, cfg.IdleTimeout = time.Hour, 2*time.Hour
	sub := subscribe(t, dialFirst(t, cfg), demo, SubscribeConfig{})
	store.Append(demoKey, payloads(1)...)
	next(t, sub, 1)
	silenceBroker(t, brokers[0])
	store.Append(demoKey, []byte("r1"))
	if diff := cmp.Diff(listed(1, 2), next(t, sub, 1)); diff != "" {
		t.Errorf("after the kill (-want +got):\n%s", diff)
	}
}

func TestTokens(t *testing.T) {
	var valid atomic.Value
	valid.Store("first")
	b := startBroker(t, fakebroker.Config{Hooks: fakebroker.Hooks{Auth: func(m *wire.Auth) wire.Message {
		if m.TenantID != "t1" || *m.ClientFlags != 0x1FFF || !m.ClientFeatures.Has(wire.FeatureErrorCodes|wire.FeatureSubscriptionLagged) {
			return &wire.ErrorMsg{Message: "wrong offer", Code: "invalid_request"}
		}
		if m.Token != valid.Load() {
			return &wire.ErrorMsg{Message: "expired", Code: "unauthenticated", Retry: "fatal"}
		}
		return &wire.AuthOK{ServerFlags: wire.StandaloneFlags, ServerFeatures: wire.StandaloneFeatures}
	}}})
	var asked atomic.Int64
	source := func(context.Context) (string, error) {
		switch asked.Add(1) {
		case 1:
			return "first", nil
		case 2:
			return "second", nil
		}
		return "", errors.New("no more tokens")
	}
	cfg := configFor(b)
	cfg.Token, cfg.TokenSource = "", source
	c := dial(t, cfg)
	ctx := testContext(t)
	for range 3 {
		if _, err := c.Shards(ctx, demo); err != nil {
			t.Fatal(err)
		}
	}
	if n := asked.Load(); n != 1 {
		t.Errorf("the source was asked %d times, want once", n)
	}
	// A rejected token is replaced once, and the request succeeds.
	valid.Store("second")
	if _, err := c.Shards(ctx, demo); err != nil {
		t.Errorf("with the second token: %v", err)
	}
	subscribe(t, c, demo, SubscribeConfig{})
	if n := asked.Load(); n != 2 {
		t.Errorf("the source was asked %d times, want twice", n)
	}
	valid.Store("third")
	_, err := c.Shards(ctx, demo)
	wantA[*tokencache.SourceError](t, err)
	_, err = c.Subscribe(ctx, demo, SubscribeConfig{})
	wantA[*tokencache.SourceError](t, err)
}
