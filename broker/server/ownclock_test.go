package server

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/internal/protocol/kafka"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// clockUnder returns a clock whose process has a constant load.
func clockUnder(load cpuLoad, since func(time.Time) time.Duration) *ownClock {
	c := newOwnClock(false)
	began := c.sampledAt
	c.used = func() time.Duration { return time.Duration(load.running * float64(since(began))) }
	c.waited = func() time.Duration { return time.Duration(load.waiting * float64(since(began))) }
	return c
}

func TestOwnClockOmitsLostTime(t *testing.T) {
	for name, tt := range map[string]struct {
		load cpuLoad
		late time.Duration
		want int
	}{
		"healthy":             {cpuLoad{1, 0.1}, 10 * time.Millisecond, 16},
		"idle on a busy host": {cpuLoad{0.03, 0.1}, 0, 16},
		"many short waits":    {cpuLoad{32, 2}, 0, 16},
		"half of a core":      {cpuLoad{0.5, 0.5}, 0, 8},
		"hardly any CPU":      {cpuLoad{0.03, 3}, 0, 2},
		"late ticks":          {cpuLoad{}, 750 * time.Millisecond, 4},
		"pauses":              {cpuLoad{}, time.Minute, 2},
	} {
		var elapsed time.Duration
		c := clockUnder(tt.load, func(time.Time) time.Duration { return elapsed })
		began, got := c.sampledAt, 0
		for range 16 {
			due := began.Add(elapsed + time.Second)
			elapsed += time.Second + tt.late
			if _, counts := c.tick(due, began.Add(elapsed)); counts {
				got++
			}
		}
		if got != tt.want {
			t.Errorf("%s: %d of 16 ticks counted, want %d", name, got, tt.want)
		}
	}
}

func TestStarvedBrokerWaitsLongerForProbes(t *testing.T) {
	for load, want := range map[cpuLoad]time.Duration{{1, 0}: 6 * time.Second, {0.25, 0.75}: 20 * time.Second} {
		simulate(t, func(t *testing.T) {
			h := start(t, func(c *Config) { c.clock, c.AuthTimeout = clockUnder(load, time.Since), time.Hour })
			c, err := h.connectQUIC(clientTLS(), &quic.Config{MaxIdleTimeout: time.Hour, DisablePathMTUDiscovery: true})
			testkit.Must(t, err)
			time.Sleep(500 * time.Millisecond)
			h.server.connections()[0].AssignProbeInterval(wire.MinProbeInterval)
			began := time.Now()
			<-c.Context().Done()
			if err := context.Cause(c.Context()); !errors.Is(err, &quic.ApplicationError{Remote: true, ErrorCode: closeUnresponsive}) {
				t.Errorf("connection without probes under %+v: got %v, want code %d", load, err, closeUnresponsive)
			}
			checkDuration(t, "a connection without probes was closed", time.Since(began), want)
		})
	}
}

func TestStarvationDoesNotCountAgainstAuthentication(t *testing.T) {
	connect := map[string]func(*harness){
		"WebSocket": func(h *harness) { _, _ = openSocket(h, "").AwaitClose() },
		"Kafka": func(h *harness) {
			c, err := h.clientHost.DialContext(h.t.Context(), "tcp", h.server.KafkaAddr().String())
			testkit.Must(h.t, err)
			defer c.Close()
			_, _ = c.Read(make([]byte, 1))
		},
	}
	for name, awaitClose := range connect {
		for load, want := range map[cpuLoad]time.Duration{{1, 0}: 10 * time.Second, {0.25, 0.75}: 10*time.Second + maxQueueWait} {
			simulate(t, func(t *testing.T) {
				h := start(t, func(c *Config) {
					c.clock, c.KafkaBackend.Topics = clockUnder(load, time.Since), struct{ kafka.Topics }{}
					c.HTTP, c.Kafka = &HTTP{Listen: "127.0.0.1:0", Plaintext: true}, &Kafka{Listen: "127.0.0.1:0", Plaintext: true}
				})
				time.Sleep(1500 * time.Millisecond)
				began := time.Now()
				awaitClose(h)
				checkDuration(t, name+" connection without a token was closed", time.Since(began), want)
			})
		}
	}
}

func TestContentionReducesTheCoresForConnections(t *testing.T) {
	turns := float64(handshakeTurns())
	for load, want := range map[cpuLoad]float64{{0.9, 0.1}: turns, {0.25, 0.75}: turns / 4, {turns / 2, 7 * turns}: turns / 2} {
		m := costMeter{readQuota: func() float64 { return turns }, arrivals: 10}
		m.sampleLoad(load)
		m.arrivals = 0
		m.sampleLoad(cpuLoad{})
		if got := m.cores(time.Now()); got != want {
			t.Errorf("cores after arrivals under %+v = %v, want %v", load, got, want)
		}
	}
}
