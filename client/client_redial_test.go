package client

import (
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/fakebroker"
	"felix.dev/felix/internal/testkit"
)

func TestRedialWaitsLongerForACrowdedBroker(t *testing.T) {
	const interval = 20 * time.Second
	for explicit, want := range map[time.Duration]time.Duration{0: interval, 10 * time.Second: 10 * time.Second} {
		cfg := configFor(startBroker(t, fakebroker.Config{}))
		cfg.DialTimeout = explicit
		c := dial(t, cfg)
		usual := c.dialTimeout()
		cn, err := c.pool.Get(testContext(t), "", false)
		testkit.Must(t, err)
		cn.SetProbeInterval(&wire.ProbeInterval{IntervalMS: uint32(interval.Milliseconds())}, 0)
		cn.Close("test")
		testkit.Eventually(t, "an empty pool", func() bool { return pooled(c) == 0 })
		if got := c.dialTimeout(); got != want {
			t.Errorf("DialTimeout %v: a redial waits %v, want %v", explicit, got, want)
		}
		_, err = c.pool.Get(testContext(t), "", false)
		testkit.Must(t, err)
		testkit.Eventually(t, "the usual timeout", func() bool { return c.dialTimeout() == usual })
	}
}

func pooled(c *Client) (n int) {
	c.pool.Each(func(*conn, int) { n++ })
	return n
}
