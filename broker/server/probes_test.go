package server

import (
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
)

func TestProbeInterval(t *testing.T) {
	const shortest, longest = wire.MinProbeInterval, wire.MaxProbeInterval
	for _, tt := range []struct {
		conns         int
		current, want time.Duration
	}{
		{0, 0, shortest},
		{130, shortest, shortest},
		{131, shortest, 2 * shortest},
		{100, 2 * shortest, 2 * shortest},
		{90, longest, shortest},
		{1000, shortest, 8 * shortest},
		{3000, shortest, longest},
		{1_000_000, longest, longest},
	} {
		if got := probeInterval(tt.conns, tt.current); got != tt.want {
			t.Errorf("%d connections at %v: got %v, want %v", tt.conns, tt.current, got, tt.want)
		}
	}
}

func TestProbesPrecedeKeepAlives(t *testing.T) {
	for _, idle := range []time.Duration{0, time.Second, 30 * time.Second, time.Hour} {
		cfg := Config{IdleTimeout: idle}.WithDefaults()
		q, interval := quicConfig(&cfg, newWindows(0)), newProbeSchedule(cfg.longIdleTimeout).intervalFor(&probeState{wanted: time.Hour})
		if interval >= q.KeepAlivePeriod || idle == 0 && interval != wire.MaxProbeInterval || idle != 0 && q.MaxIdleTimeout != idle {
			t.Errorf("IdleTimeout %v: probes every %v, keep-alives every %v, timeout %v", idle, interval, q.KeepAlivePeriod, q.MaxIdleTimeout)
		}
	}
}
