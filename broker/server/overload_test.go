package server

import (
	"slices"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
)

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
