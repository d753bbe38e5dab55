package broker

import (
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// An upstream with many clients asks those without explicit settings to probe less often.
func TestRelayProbesAtAFixedInterval(t *testing.T) {
	c := readConfigText(t, "relay: {upstream: {transport: Prefer-TCP, token_file: token}}")
	got, err := c.Relay.Upstream.clientConfig("shop", &c)
	testkit.Must(t, err)
	if got.KeepAlive != client.DefaultKeepAlive || got.IdleTimeout != client.DefaultIdleTimeout || got.Transport != client.TransportPreferTCP {
		t.Errorf("keep-alive %v, idle timeout %v, transport %q", got.KeepAlive, got.IdleTimeout, got.Transport)
	}
}
