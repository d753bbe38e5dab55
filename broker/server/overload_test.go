package server

import (
	"log/slog"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/metrics"
)

func TestBurstExtendsHandshakeTimeoutUntilSlotsAreScarce(t *testing.T) {
	m, err := metrics.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	const usual = 5 * time.Second
	for handshakes, want := range map[int]time.Duration{0: usual, 31: usual, 32: 25 * time.Second, 74: 25 * time.Second, 76: usual} {
		limiter := newConnLimiter(100, 100, m.Sessions.Rejected, slog.New(slog.DiscardHandler))
		for range handshakes {
			if err := limiter.acquire(&connSlot{}); err != nil {
				t.Fatal(err)
			}
		}
		got, err := withBurstTimeout(&quic.Config{HandshakeIdleTimeout: usual}, limiter).GetConfigForClient(&quic.ClientInfo{RemoteAddr: &net.UDPAddr{}})
		if err != nil || got.HandshakeIdleTimeout != want {
			t.Errorf("configuration during %d handshakes: got %+v, %v, want a timeout of %v", handshakes, got, err, want)
		}
	}
}

func TestBacklogDelaysPathFailure(t *testing.T) {
	for _, tt := range []struct {
		name        string
		others      int
		rtt         time.Duration
		wantSeconds uint64
	}{
		{"responsive crowd", 100, 50 * time.Millisecond, 3},
		{"few slow clients", 5, time.Second, 3},
		{"overload", 100, time.Second, 11},
		{"severe overload", 100, time.Minute, 28},
	} {
		var path clientPath
		var backlog time.Duration
		var second uint64
		for now := time.Unix(1, 0); second < 60; second, now = second+1, now.Add(time.Second) {
			measured := slices.Repeat([]time.Duration{tt.rtt}, tt.others)
			if path.dead(now, quic.ConnectionStats{BytesSent: second * 9000, PacketsReceived: second, LatestRTT: time.Millisecond}, backlog, &measured) {
				break
			}
			backlog = sharedDelay(backlog, measured)
		}
		if second != tt.wantSeconds {
			t.Errorf("%s: a path without acknowledgements failed after %d s, want %d", tt.name, second, tt.wantSeconds)
		}
	}
}
