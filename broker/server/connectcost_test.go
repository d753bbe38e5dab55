package server

import (
	"net/http"
	"testing"
	"time"

	"felix.dev/felix/broker/egress"
	"felix.dev/felix/internal/testkit/wstest"
)

func TestConnectCostIsMeasuredDuringBursts(t *testing.T) {
	type second struct{ arrivals, cpuMS int }
	for name, tt := range map[string]struct {
		seconds []second
		want    time.Duration // in milliseconds
	}{
		"no burst":               {[]second{{minBurst - 1, 900}}, 3},
		"fast host":              {[]second{{500, 1000}}, 2},
		"slow host":              {[]second{{200, 1000}}, 5},
		"other work":             {[]second{{0, 400}, {200, 1200}, {200, 1200}}, 4},
		"dominant other work":    {[]second{{0, 4000}, {100, 4800}}, 3},
		"weighted by arrivals":   {[]second{{300, 300}, {100, 500}}, 2},
		"trickle before a burst": {[]second{{100, 200}, {30, 60}, {100, 200}}, 2},
		"other work starts":      {[]second{{100, 8000}}, 9},
		"other work ends":        {[]second{{0, 300}, {100, 200}}, 1},
		"old bursts fade":        {[]second{{10 * costHistory, 20 * costHistory}, {costHistory, 6 * costHistory}}, 4},
		"no CPU clock":           {[]second{{500, 0}}, 3},
	} {
		var cpu time.Duration
		m := costMeter{cpuTime: func() time.Duration { return cpu }, estimate: func() time.Duration { return 3 * time.Millisecond }}
		for _, s := range tt.seconds {
			m.arrivals, cpu = s.arrivals, cpu+time.Duration(s.cpuMS)*time.Millisecond
			m.sample(m.sampledAt.Add(time.Second))
		}
		if got, want := m.cost(), tt.want*time.Millisecond; got != want {
			t.Errorf("%s: cost after %+v = %v, want %v", name, tt.seconds, got, want)
		}
	}
}

func TestOnlyLongBacklogsAreSpread(t *testing.T) {
	for work, want := range map[time.Duration]time.Duration{2 * time.Second: 0, 15 * time.Second: 18 * time.Second} {
		if got := spreadFor(work); got != want {
			t.Errorf("spreadFor(%v) = %v, want %v", work, got, want)
		}
	}
}

func TestWebSocketsReceiveTheMeasuredSpread(t *testing.T) {
	withSockets(t, egress.Config{}, func(t *testing.T, h *harness) {
		const crowd, costMS, wantMS = 2 * minBurst, 25, 5100
		p, cost := h.server.probes, costMS*time.Millisecond
		p.mu.Lock()
		p.meter.readQuota = func() float64 { return 0.25 }
		p.meter.estimate = func() time.Duration { return 2 * cost }
		p.meter.cpuTime = func() time.Duration { return p.meter.sampledCPU + time.Duration(p.meter.arrivals)*cost }
		p.mu.Unlock()
		for range crowd {
			authedSocket(h, "good").subscribe(streamName("s"))
		}
		time.Sleep(2 * time.Second)

		c, anonymous := openSocket(h, ""), openSocket(h, "")
		ends := map[string]wstest.End{"auth": c.Authenticate(testTenant, "good")}
		_, ends["ping"] = c.Start(wstest.Request{Op: "ping"}).Wait()
		h.stop()
		_, ends["close"] = c.AwaitClose()
		for op, end := range ends {
			if end.RedialSpreadMS != wantMS {
				t.Errorf("%s: got %+v, want a spread of %d ms", op, end, wantMS)
			}
		}
		if _, end := anonymous.AwaitClose(); end.Status != http.StatusServiceUnavailable || end.RedialSpreadMS != 0 {
			t.Errorf("close before auth: got %+v, want status 503 without a spread", end)
		}
	})
}
