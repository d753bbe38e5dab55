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

func TestSubscriberOutlastsSeveralDialsToACrowdedBroker(t *testing.T) {
	const interval = 20 * time.Second
	c := dial(t, configFor(startBroker(t, fakebroker.Config{})))
	check := func(name string, lost *conn, after, want time.Duration) {
		t.Helper()
		s := &Subscription{interruption: &interruption{since: lost.opened.Add(after), turn: redialTurn{lost: lost}}}
		if got := s.resumeLimit(); got != want {
			t.Errorf("resume limit after losing %s: got %v, want %v", name, got, want)
		}
	}
	cn, err := c.pool.Get(testContext(t), "", false)
	testkit.Must(t, err)
	check("a broker with few clients", cn, 0, DefaultResumeTimeout)
	cn.SetProbeInterval(&wire.ProbeInterval{IntervalMS: uint32(interval.Milliseconds())}, 0)
	check("a crowded broker", cn, time.Hour, 4*interval)

	cn.Close("test")
	testkit.Eventually(t, "an empty pool", func() bool { return pooled(c) == 0 })
	cn, err = c.pool.Get(testContext(t), "", false)
	testkit.Must(t, err)
	check("a broker whose crowd is returning", cn, time.Second, 4*interval)
	check("a broker whose crowd has not returned", cn, crowdMemory, DefaultResumeTimeout)
}
