package dialer

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/transport"
)

type fakeLink struct {
	transport.Conn
	name string
}

func (*fakeLink) CloseWithError(quic.ApplicationErrorCode, string) error { return nil }

// The handshake times of a transport that refuses connections, and of one whose packets are dropped.
const refused, dropped = -1, time.Hour

// fallbackStep is one dial with a timeout of 3 s.
type fallbackStep struct {
	after      time.Duration   // the time since the previous dial
	tcp        []time.Duration // the handshake time of each attempt
	quic       time.Duration
	want       string
	wantDialed []string
	wantTook   time.Duration
}

func TestFallbackRemembersTheTransport(t *testing.T) {
	const ms, tcp, udp = time.Millisecond, transportTCP, transportQUIC
	takes := func(d ...time.Duration) []time.Duration { return d }
	overTCP := fallbackStep{0, takes(ms), ms, tcp, []string{tcp}, ms}
	udpOnly := fallbackStep{0, takes(dropped), ms, udp, []string{tcp, udp}, FallbackDelay + ms}
	for name, tt := range map[string]struct {
		setting string
		steps   []fallbackStep
	}{
		"only UDP, and later TCP": {transportPreferTCP, []fallbackStep{
			udpOnly,
			{quicWinnerTTL - time.Second, takes(ms), ms, udp, []string{udp}, ms},
			{time.Second, takes(ms), ms, tcp, []string{tcp}, ms},
		}},
		"busy broker": {transportPreferTCP, []fallbackStep{overTCP, {24 * time.Hour, takes(time.Second), ms, tcp, []string{tcp}, time.Second}}},
		"TCP becomes blocked": {transportPreferTCP, []fallbackStep{
			overTCP, {0, takes(dropped), ms, udp, []string{tcp, udp}, 1501 * ms}, udpOnly, {0, takes(dropped), ms, udp, []string{udp}, ms},
		}},
		"TCP becomes disabled": {transportPreferTCP, []fallbackStep{overTCP, {0, takes(refused, refused), ms, udp, []string{tcp, udp, tcp}, ms}}},
		"UDP becomes blocked": {transportPreferTCP, []fallbackStep{
			udpOnly, {0, takes(ms), dropped, tcp, []string{udp, tcp}, 1501 * ms}, overTCP,
		}},
		"broker starts during the dial": {transportPreferTCP, []fallbackStep{
			{0, takes(refused, ms), time.Second, tcp, []string{tcp, udp, tcp}, 1001 * ms},
		}},
		"auto follows a changing network": {transportAuto, []fallbackStep{
			{0, takes(ms), ms, udp, []string{udp}, ms},
			{0, takes(ms), dropped, tcp, []string{udp, tcp}, FallbackDelay + ms},
			{0, takes(ms), ms, udp, []string{udp}, ms},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := &Dialer{transport: tt.setting}
				for i, step := range tt.steps {
					step.check(t, i, d)
				}
			})
		})
	}
}

func (s fallbackStep) check(t *testing.T, i int, d *Dialer) {
	t.Helper()
	time.Sleep(s.after)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	var mu sync.Mutex
	var dialed []string
	began := time.Now()
	link, err := d.choose(ctx, "broker:5000", func(ctx context.Context, name string) (transport.Conn, error) {
		mu.Lock()
		dialed = append(dialed, name)
		takes := s.quic
		if name == transportTCP {
			takes, s.tcp = s.tcp[0], s.tcp[1:]
		}
		mu.Unlock()
		if takes == refused {
			return nil, syscall.ECONNREFUSED
		}
		if err := sleep.For(ctx, takes); err != nil {
			return nil, err
		}
		return &fakeLink{name: name}, nil
	})
	got, ok := link.(*fakeLink)
	if took := time.Since(began); !ok || got.name != s.want || !slices.Equal(dialed, s.wantDialed) || took != s.wantTook {
		t.Errorf("dial %d: got %+v, %v after %v by dialing %v; want %s after %v by dialing %v", i, link, err, took, dialed, s.want, s.wantTook, s.wantDialed)
	}
}

func TestRememberedAddressesAreLimited(t *testing.T) {
	var w winners
	for i := range 3 * maxWinners {
		w.record(fmt.Sprint(i), "", transportTCP, time.Now())
	}
	if got := len(w.byAddr); got > maxWinners {
		t.Errorf("remembered addresses: got %d, want at most %d", got, maxWinners)
	}
}
