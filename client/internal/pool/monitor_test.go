package pool

import (
	"testing"
	"time"

	"github.com/quic-go/quic-go"
)

func TestSilenceWatch(t *testing.T) {
	// look is a sample of the counters. A negative time means that the process was paused since the previous sample.
	type look struct {
		ms             int64
		sent, received uint64
		rttMS          int64
	}
	const timeout = 1500 * time.Millisecond
	tests := []struct {
		name  string
		looks []look // unless paused, the detector also samples in between
		want  bool   // the result of the last sample; earlier ones must be false
	}{
		{"nothing is sent", []look{{0, 10, 10, 1}, {200, 10, 10, 1}, {2000, 10, 10, 1}, {9000, 10, 10, 1}}, false},
		{"everything is answered", []look{{0, 10, 10, 1}, {200, 20, 20, 1}, {2000, 30, 30, 1}, {9000, 40, 40, 1}}, false},
		{"nothing is answered", []look{{0, 10, 10, 1}, {200, 11, 10, 1}, {1000, 13, 10, 1}, {1600, 14, 10, 1}, {1700, 14, 10, 1}}, true},
		{"only the last acknowledgements are sent", []look{{0, 10, 10, 1}, {30, 20, 10, 1}, {200, 20, 10, 1}, {2000, 20, 10, 1}, {9000, 20, 10, 1}}, false},
		{"a keep-alive a moment ago", []look{{0, 10, 10, 1}, {200, 10, 10, 1}, {1400, 11, 10, 1}, {1600, 13, 10, 1}, {2800, 14, 10, 1}}, false},
		{"a keep-alive and its repeats", []look{{0, 10, 10, 1}, {200, 10, 10, 1}, {1400, 11, 10, 1}, {1600, 13, 10, 1}, {2900, 14, 10, 1}}, true},
		{"one packet alone may be lost", []look{{0, 10, 10, 1}, {200, 11, 10, 1}, {5000, 11, 10, 1}}, false},
		{"it comes back", []look{{0, 10, 10, 1}, {200, 11, 10, 1}, {1600, 14, 10, 1}, {1700, 15, 11, 1}, {3300, 18, 11, 1}}, false},
		{"a far broker", []look{{0, 10, 10, 300}, {200, 11, 10, 300}, {2500, 14, 10, 300}}, false},
		{"a far broker that is dead", []look{{0, 10, 10, 300}, {200, 11, 10, 300}, {2700, 14, 10, 300}}, true},
		{"this process did not run", []look{{0, 10, 10, 1}, {200, 14, 10, 1}, {-9000, 20, 10, 1}}, false},
		{"this process does not run", []look{{0, 10, 10, 1}, {200, 14, 10, 1}, {-3000, 20, 10, 1}, {-6000, 20, 10, 1}, {-9000, 20, 10, 1}, {-12000, 20, 10, 1}, {-15000, 20, 10, 1}}, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var w silenceDetector
			dead := func(ms int64, l look) bool {
				return w.sampleUnresponsive(time.Unix(1000, 0).Add(time.Duration(ms)*time.Millisecond), quic.ConnectionStats{
					PacketsSent: l.sent, PacketsReceived: l.received, SmoothedRTT: time.Duration(l.rttMS) * time.Millisecond,
				}, timeout)
			}
			at, was := int64(0), look{}
			for i, l := range tt.looks {
				for at += silenceInterval.Milliseconds(); at < l.ms; at += silenceInterval.Milliseconds() {
					if dead(at, was) {
						t.Errorf("at %d ms: silent", at)
					}
				}
				at, was = max(l.ms, -l.ms), l
				if got, want := dead(at, l), tt.want && i == len(tt.looks)-1; got != want {
					t.Errorf("at %d ms: got %v, want %v", at, got, want)
				}
			}
		})
	}
}

func TestPortIsCheckedOnlyAfterRetransmissions(t *testing.T) {
	for unanswered, want := range map[uint64]int{0: 0, 1: 0, 2: 4} {
		var w silenceDetector
		now, checks := time.Unix(1, 0), 0
		w.sampleUnresponsive(now, quic.ConnectionStats{PacketsReceived: 1}, time.Second)
		for range 10 {
			now = now.Add(silenceInterval)
			stats := quic.ConnectionStats{PacketsReceived: 1, PacketsSent: unanswered}
			if w.sampleUnresponsive(now, stats, time.Second); w.shouldCheckPort(stats) {
				checks++
			}
		}
		if checks != want {
			t.Errorf("%d checks in a second after %d packets, want %d", checks, unanswered, want)
		}
	}
}

func TestSilenceDetectionStartsWithSecondBroker(t *testing.T) {
	p := New(t.Context(), Config[*Conn]{Addrs: []string{"127.0.0.1:1"}})
	for i, addr := range []string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"} {
		p.Learn(addr)
		started := false
		select {
		case <-p.multipleBrokers:
			started = true
		default:
		}
		if started != (i > 0) {
			t.Errorf("with %d brokers, started is %t", i+1, started)
		}
	}
}

func TestPauseWatch(t *testing.T) {
	// Each character is a tick: x received packets, and ! expects a probe.
	for _, ticks := range []string{"xxxx.!......", "x.x.x.x.x...!", "x.!..x....x....x....x", "x.!.......xxxxxxxx.!"} {
		var u usage
		var plan probePlan
		for i, c := range ticks {
			now := time.Unix(1000, 0).Add(time.Duration(i) * silenceInterval)
			if c == 'x' {
				u.records.record(now, minProbeInterval)
			}
			at, ok := plan.afterPause(&u, 0)
			got := ok && !now.Before(at)
			if got {
				plan.lastProbe = now
			}
			if got != (c == '!') {
				t.Errorf("%s: tick %d: got %v", ticks, i, got)
			}
		}
	}
}
