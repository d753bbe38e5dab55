package client

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/client/internal/dialer"
	"felix.dev/felix/client/internal/fakebroker"
	"felix.dev/felix/internal/testkit"
)

func TestConfigValidate(t *testing.T) {
	good := Config{Addrs: []string{"127.0.0.1:5000", "[::1]:5000", "broker.felix.svc:5000"}, Tenant: "t1", Token: "x"}
	if err := good.Validate(); err != nil {
		t.Fatalf("good configuration: %v", err)
	}
	tests := []struct {
		name   string
		change func(*Config)
		want   []string
	}{
		{"nothing", func(c *Config) { *c = Config{} }, []string{"no broker address", "no tenant", "neither a token"}},
		{"no port", func(c *Config) { c.Addrs = []string{"host"} }, []string{"not host:port"}},
		{"port 0", func(c *Config) { c.Addrs = []string{"host:0"} }, []string{"no port between"}},
		{"no host", func(c *Config) { c.Addrs = []string{":5000"} }, []string{"no host"}},
		{"IPv6 without brackets", func(c *Config) { c.Addrs = []string{"::1:5000"} }, []string{"not host:port"}},
		{"window", func(c *Config) { c.StreamWindow = 100 }, []string{"stream window"}},
		{"subscriptions", func(c *Config) { c.MaxSubscriptionsPerConn = -1 }, []string{"subscriptions per connection"}},
		{"keep-alive", func(c *Config) { c.KeepAlive = 4 * time.Second }, []string{"more than half"}},
		{"negative", func(c *Config) { c.DialTimeout, c.PublishTimeout = -1, -1 }, []string{"dial timeout", "publish timeout"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := good
			tt.change(&c)
			err := c.Validate()
			if err == nil {
				t.Fatal("no error")
			}
			for _, w := range tt.want {
				if !strings.Contains(err.Error(), w) {
					t.Errorf("got %q, want it to say %q", err, w)
				}
			}
		})
	}
}

// Detecting a one-way partition takes up to 2.5 idle timeouts: the broker's keep-alive is half a timeout, and then each
// side times out in turn. The caller must receive an error within 10 s.
func TestKeepAliveIsBelowHalfOfTheIdleTimeout(t *testing.T) {
	cfg := (&Config{KeepAlive: DefaultKeepAlive}).withDefaults()
	q := dialer.QUICConfig(cfg.dialerConfig())
	if q.KeepAlivePeriod > q.MaxIdleTimeout/2 || q.MaxIdleTimeout*5/2 > 10*time.Second {
		t.Errorf("keep-alive %v, idle timeout %v", q.KeepAlivePeriod, q.MaxIdleTimeout)
	}
	// A quarter of the window stays free when all streams are full. See connectionWindow in package dialer.
	if want := ((127+1)*uint64(DefaultStreamWindow)*4 + 2) / 3; q.InitialConnectionReceiveWindow != want || q.MaxConnectionReceiveWindow != want {
		t.Errorf("connection window %d..%d, want it fixed at %d", q.InitialConnectionReceiveWindow, q.MaxConnectionReceiveWindow, want)
	}
}

func TestOnlyAnUnsetStreamWindowGrows(t *testing.T) {
	for configured, largest := range map[uint64]uint64{0: maxStreamWindow, DefaultStreamWindow: DefaultStreamWindow} {
		q := dialer.QUICConfig((&Config{StreamWindow: configured}).dialerConfig())
		if q.InitialStreamReceiveWindow != DefaultStreamWindow || q.MaxStreamReceiveWindow != largest {
			t.Errorf("StreamWindow %d: window %d..%d", configured, q.InitialStreamReceiveWindow, q.MaxStreamReceiveWindow)
		}
		if stalled := (DefaultMaxSubscriptionsPerConn + 1) * largest; q.InitialConnectionReceiveWindow*3/4 < stalled {
			t.Errorf("StreamWindow %d: connection window %d does not cover %d bytes", configured, q.InitialConnectionReceiveWindow, stalled)
		}
	}
}

func TestDeviceDefaults(t *testing.T) {
	device := Config{Device: true}
	if f, l := device.withDefaults(), device.liveness(); f.Transport != TransportAuto || f.DialTimeout != deviceDialTimeout || l.ProbeInterval != 25*time.Second {
		t.Errorf("transport %s, dial timeout %v, %+v", f.Transport, f.DialTimeout, l)
	}
	explicit := Config{Device: true, Transport: TransportTCP, KeepAlive: time.Minute, SilenceTimeout: time.Second}
	f, l := explicit.withDefaults(), explicit.liveness()
	if f.Transport != TransportTCP || f.KeepAlive != time.Minute || f.IdleTimeout < 2*time.Minute || l.ProbeInterval != 0 || l.SilenceTimeout != time.Second {
		t.Errorf("transport %s, keep-alive %v, idle timeout %v, %+v", f.Transport, f.KeepAlive, f.IdleTimeout, l)
	}
}

func TestPublisherConfigValidate(t *testing.T) {
	tests := []struct {
		name string
		cfg  PublisherConfig
		want string // "": valid
	}{
		{"zero", PublisherConfig{}, ""},
		{"unacked and idempotent", PublisherConfig{Unacked: true, Idempotent: true}, "Unacked"},
		{"unacked and at least once", PublisherConfig{Unacked: true, AtLeastOnce: true}, "Unacked"},
		{"negative", PublisherConfig{MaxBatchRecords: -1}, "MaxBatchRecords"},
		{"batch above a frame", PublisherConfig{MaxBatchBytes: 16 << 20}, "MaxBatchBytes"},
		{"linger", PublisherConfig{Linger: time.Hour}, "linger"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			err := tt.cfg.Validate()
			if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}

func TestServerName(t *testing.T) {
	tests := []struct {
		configured, addr string
		learned          bool
		want             string
	}{
		{"", "10.0.0.1:5000", false, "localhost"},
		{"", "broker.felix.svc:5000", false, "broker.felix.svc"},
		{"felix", "10.0.0.1:5000", false, "felix"},
		{"felix", "broker.felix.svc:5000", false, "felix"},
		{"felix", "10.0.0.1:5000", true, "felix"},
		{"felix", "broker-1.felix.svc:5000", true, "broker-1.felix.svc"},
		{"", "10.0.0.1:5000", true, "localhost"},
	}
	for _, tt := range tests {
		if got := serverName(tt.configured, tt.addr, tt.learned); got != tt.want {
			t.Errorf("server name of %+v: got %q", tt, got)
		}
	}
}

func TestTransportSelection(t *testing.T) {
	for _, served := range []Transport{TransportQUIC, TransportTCP} {
		for configured, connects := range map[Transport]bool{
			"": served == TransportQUIC, TransportQUIC: served == TransportQUIC, TransportTCP: served == TransportTCP, TransportAuto: true,
			TransportPreferTCP: true,
		} {
			t.Run(fmt.Sprintf("%q to %s", configured, served), func(t *testing.T) {
				t.Parallel()
				b, err := fakebroker.Start(fakebroker.Config{TCP: served == TransportTCP})
				testkit.Must(t, err)
				t.Cleanup(func() { testkit.Must(t, b.Close()) })
				cfg := configFor(b)
				cfg.Transport = configured
				if !connects {
					cfg.DialTimeout = 2 * dialer.FallbackDelay
					_, err := Dial(testContext(t), cfg)
					wantA[*ConnectError](t, err)
					return
				}
				if got := dial(t, cfg).Connections()[0].Transport; got != served {
					t.Errorf("connected over %s", got)
				}
				cfg.ServerName = "other"
				_, err = Dial(testContext(t), cfg)
				wantA[*tls.CertificateVerificationError](t, err)
			})
		}
	}
}

func TestUnknownTransportIsRejected(t *testing.T) {
	cfg := Config{Addrs: []string{"localhost:5000"}, Tenant: "t1", Token: "x", Transport: "udp"}
	if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), `unknown transport "udp"`) {
		t.Errorf("got %v", err)
	}
}
