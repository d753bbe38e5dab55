package client

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/client/internal/fakebroker"
)

func TestPauseWatch(t *testing.T) {
	// Each character is a tick: x received packets, and ! expects a probe.
	for _, ticks := range []string{"xxxx.!......", "x.x.x.x.x...!", "x.!..x....x....x....x", "x.!.......xxxxxxxx.!"} {
		var w pauseWatch
		var received uint64
		for i, c := range ticks {
			if c == 'x' {
				received++
			}
			if got := w.unusual(received); got != (c == '!') {
				t.Errorf("%s: tick %d: got %v", ticks, i, got)
			}
		}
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
