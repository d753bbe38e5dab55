package transfer

import (
	"fmt"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/route"
)

// Copies must leave one headroomDivisor-th of the volume free for other streams, but at most maxHeadroom.
const (
	headroomDivisor = 20
	maxHeadroom     = 2 << 30
)

// space accounts for the bytes that the copies in progress have yet to write.
type space struct {
	remaining prometheus.Gauge

	mu     sync.Mutex
	needed map[route.Key]int64
	sum    int64
}

// claim records that a copy needs a number of further bytes on a volume of the given size and free space. If they do
// not fit, it releases the copy's claim and returns an error that wraps cluster.ErrNoSpace.
func (s *space) claim(key route.Key, bytes, total, free int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	others, headroom := s.sum-s.needed[key], min(total/headroomDivisor, maxHeadroom)
	if bytes+others+headroom > free {
		s.set(key, 0)
		return fmt.Errorf("%w: the copy needs %d more bytes, but the destination has %d free, of which other moves need %d and %d must stay free; "+
			"expand the volume or choose another broker", cluster.ErrNoSpace, bytes, free, others, headroom)
	}
	s.set(key, bytes)
	return nil
}

func (s *space) release(key route.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.set(key, 0)
}

func (s *space) set(key route.Key, bytes int64) {
	s.sum += bytes - s.needed[key]
	if s.needed[key] = bytes; bytes == 0 {
		delete(s.needed, key)
	}
	s.remaining.Set(float64(s.sum))
}
