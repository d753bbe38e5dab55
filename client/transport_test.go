package client

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"

	"felix.dev/felix/client/internal/dialer"
	"felix.dev/felix/client/internal/fakebroker"
	"felix.dev/felix/internal/testkit"
)

func TestTransportSelection(t *testing.T) {
	for _, served := range []Transport{TransportQUIC, TransportTCP} {
		for configured, connects := range map[Transport]bool{
			"": served == TransportQUIC, TransportQUIC: served == TransportQUIC, TransportTCP: served == TransportTCP, TransportAuto: true,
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
