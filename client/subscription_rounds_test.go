package client

import (
	"testing"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/fakebroker"
)

func TestRoundPace(t *testing.T) {
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		busy, sinceDrained, current, configured, want time.Duration
		backlog, changed                              bool
	}{
		"keeps up":                   {busy: ms, sinceDrained: 100 * ms, backlog: true},
		"slow without a backlog":     {busy: 5000 * ms, sinceDrained: 5000 * ms},
		"falls behind":               {busy: ms, sinceDrained: 600 * ms, backlog: true, want: 512 * ms, changed: true},
		"stays behind":               {busy: 9000 * ms, sinceDrained: 9000 * ms, current: 1024 * ms, backlog: true, want: 1024 * ms, changed: true},
		"behind its own interval":    {busy: 6000 * ms, sinceDrained: 6000 * ms, current: 5000 * ms, configured: 5000 * ms, backlog: true, want: 5000 * ms, changed: true},
		"fits the interval":          {busy: 400 * ms, sinceDrained: 400 * ms, current: 512 * ms, want: 512 * ms},
		"faster":                     {busy: 20 * ms, current: 512 * ms, want: 64 * ms, changed: true},
		"returns to the setting":     {busy: ms, current: 512 * ms, configured: 5 * ms, want: 5 * ms, changed: true},
		"never below the configured": {busy: 20 * ms, current: 512 * ms, configured: 250 * ms, want: 250 * ms, changed: true},
	} {
		now := time.Unix(100, 0)
		p := roundPace{drained: now.Add(-tt.sinceDrained), began: now.Add(-tt.busy)}
		if got, changed := p.nextInterval(now, tt.current, tt.configured, tt.backlog); got != tt.want || changed != tt.changed {
			t.Errorf("%s: got %v, %v; want %v, %v", name, got, changed, tt.want, tt.changed)
		}
	}
}

func TestLatestPerKeyIsRejected(t *testing.T) {
	c := dial(t, configFor(startBroker(t, fakebroker.Config{})))
	if _, err := c.Subscribe(testContext(t), demo, SubscribeConfig{LatestPerKey: true}); !isA[*UnsupportedError](err) {
		t.Errorf("subscribe at a broker without the extension: got %v, want an *UnsupportedError", err)
	}
	if _, err := c.OpenTable(testContext(t), demo, TableConfig{}); !isA[*UnsupportedError](err) {
		t.Errorf("open a table at a broker without the extension: got %v, want an *UnsupportedError", err)
	}
	for _, cfg := range []SubscribeConfig{{Interval: time.Second}, {LatestPerKey: true, Interval: -1}, {LatestPerKey: true, Interval: 2 * time.Hour}} {
		if _, err := c.Subscribe(testContext(t), demo, cfg); codeOf(err) != wire.CodeInvalidRequest {
			t.Errorf("subscribe with LatestPerKey=%v and the interval %v: got %v, want invalid_request", cfg.LatestPerKey, cfg.Interval, err)
		}
	}
	var errs []error
	for _, err := range c.MergeHistory(testContext(t), demo, []*Subscription{{target: subscribeTarget{latestPerKey: true}}}) {
		errs = append(errs, err)
	}
	if len(errs) != 1 || codeOf(errs[0]) != wire.CodeInvalidRequest {
		t.Errorf("MergeHistory: got %v, want invalid_request", errs)
	}
}
