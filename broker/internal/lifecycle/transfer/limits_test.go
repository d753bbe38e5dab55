package transfer

import (
	"errors"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/internal/testkit"
)

// However the bytes are split and whenever they are charged, no interval carries more than the rate and one burst.
func TestThrottleLimitsTheRate(t *testing.T) {
	const rate = 1 << 20
	random, limit := testkit.Rand(t), throttle{bytesPerSecond: rate}
	now := time.Unix(1, 0)
	for range 100 {
		now = now.Add(time.Duration(random.Int64N(int64(time.Minute))))
		began, total := now, int64(0)
		for range 1 + random.IntN(20) {
			n := random.Int64N(4 * rate)
			total += n
			if until := limit.charge(now, n); until.After(now) {
				now = until
			}
		}
		want := time.Duration(total) * time.Second / rate
		if took := now.Sub(began); took < want-throttleBurst-time.Millisecond || took > want {
			t.Fatalf("%d bytes took %v, want %v", total, took, want)
		}
	}
}

func TestConcurrentCopiesShareTheFreeSpace(t *testing.T) {
	const total, free = 2000, 1100 // the headroom is 100
	s := space{remaining: prometheus.NewGauge(prometheus.GaugeOpts{Name: "remaining"}), needed: map[route.Key]int64{}}
	first, second := route.Key{Shard: 1}, route.Key{Shard: 2}
	testkit.Must(t, s.claim(first, 600, total, free))
	if err := s.claim(second, 401, total, free); !errors.Is(err, cluster.ErrNoSpace) {
		t.Fatalf("claim beyond the free space: %v", err)
	}
	testkit.Must(t, s.claim(first, 1000, total, free)) // the rejected claim holds nothing
	s.release(first)
	testkit.Must(t, s.claim(second, 1000, total, free))
}
