package relay

import (
	"context"
	"math"
	"time"

	"felix.dev/felix/broker/stream"
)

// confirmationTTL is how long an offset counts as retained after upstream accepted it.
const confirmationTTL = 5 * time.Second

// maxAge returns the stream's age limit, or 0.
func (s *Stream) maxAge() time.Duration {
	d := s.details.Load()
	if d == nil || d.MaxAgeMillis < 0 || d.MaxAgeMillis > math.MaxInt64/int64(time.Millisecond) {
		return 0
	}
	return time.Duration(d.MaxAgeMillis) * time.Millisecond
}

// mirrorConfig combines the relay's configuration with upstream's settings for the stream.
func (s *Stream) mirrorConfig(index uint32) stream.Config {
	cfg := s.relay.cfg.Shard
	cfg.Name, cfg.Shard, cfg.Queue, cfg.MaxAge = s.Name, index, mergeQueueSettings(cfg.Queue, s.details.Load()), s.maxAge()
	if d := s.details.Load(); d != nil {
		cfg.Compress = d.Compress
	}
	return cfg
}

// reconfigure applies upstream's current settings to the open shards.
func (s *Stream) reconfigure() error {
	s.growMu.Lock()
	defer s.growMu.Unlock()
	for _, sh := range s.shards() {
		if err := sh.mirror.Reconfigure(s.mirrorConfig(sh.index)); err != nil {
			return err
		}
	}
	return nil
}

// confirmation records that upstream still retained offset at the time at.
type confirmation struct {
	offset uint64
	at     time.Time
}

func (c *confirmation) covers(offset uint64) bool {
	return c != nil && c.offset <= offset && time.Since(c.at) < confirmationTTL
}

// confirmRetained notes that upstream has just accepted a subscription at offset.
func (sh *shard) confirmRetained(offset uint64) {
	if !sh.confirmed.Load().covers(offset) {
		sh.confirmed.Store(&confirmation{offset, time.Now()})
	}
}

// canServeFromRing reports whether a subscriber can start at offset without an upstream subscription of its own.
// The ring timestamps records on arrival, so it cannot determine when backfilled records expire.
func (sh *shard) canServeFromRing(ctx context.Context, offset uint64) bool {
	if !sh.mirror.Holds(offset) || sh.stream.maxAge() != 0 && offset < sh.liveFrom.Load() && !sh.confirmed.Load().covers(offset) {
		return false
	}
	if offset >= sh.oldest.Load() && offset < sh.knownMark() {
		sh.refreshOldest(ctx)
	}
	return offset >= sh.oldest.Load()
}
