package relay

import (
	"context"
	"errors"
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simnet"
)

func TestCancelledRequestDoesNotFailTheNextDial(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		host := simnet.New(1).Host("relay")
		r, err := New(Config{Self: "relay", Gone: func(*Stream) {}, Client: func(tenant string) (client.Config, error) {
			cancel()
			return client.Config{Addrs: []string{"127.0.0.1:5000"}, Tenant: tenant, Token: "token", Transport: client.TransportTCP, Network: host}, nil
		}})
		testkit.Must(t, err)
		defer r.Close()
		_, _ = r.client(ctx, "t")
		if _, err := r.client(t.Context(), "t"); !errors.As(err, new(*client.ConnectError)) {
			t.Errorf("dial after a cancelled request: got %v, want the ConnectError of the absent upstream", err)
		}
	})
}
