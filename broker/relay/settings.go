package relay

import (
	"context"
	"math"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// confirmationTTL is how long the relay assumes that upstream retains an offset after accepting a subscription at it.
const confirmationTTL = 5 * time.Second

// maxAge returns the stream's retention time, or 0 if it has none.
func (s *Stream) maxAge() time.Duration {
	d := s.details.Load()
	if d == nil || d.MaxAgeMillis < 0 || d.MaxAgeMillis > math.MaxInt64/int64(time.Millisecond) {
		return 0
	}
	return time.Duration(d.MaxAgeMillis) * time.Millisecond
}

// TopicConfig returns the Kafka topic settings that an open stream has upstream, or "" if they are unknown.
func (r *Relay) TopicConfig(name stream.Name) string {
	if s := r.findOpen(name); s != nil {
		if d := s.details.Load(); d != nil {
			return d.TopicConfig
		}
	}
	return ""
}

// fedShardConfig combines the relay's configuration with upstream's settings for the stream.
func (s *Stream) fedShardConfig(index uint32) stream.Config {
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
		if err := sh.fed.Reconfigure(s.fedShardConfig(sh.index)); err != nil {
			return err
		}
	}
	return nil
}

// dropCompacted stops serving records from memory that upstream may have compacted. If the stream was already known to
// be compacted, it spares the records since the previous refresh, which live subscribers may still need.
func (s *Stream) dropCompacted(before, after *wire.StreamDetails) {
	if after == nil || !after.Compacted {
		return
	}
	for _, sh := range s.shards() {
		end := sh.fed.Mark()
		if previous := sh.refreshedMark.Swap(end); before != nil && before.Compacted {
			end = min(end, previous)
		}
		sh.fed.DropCopiesBefore(max(end, 1) - 1) // the newest record is never removed
	}
}

// confirmation records an offset that upstream still retained, and when upstream confirmed it.
type confirmation struct {
	offset uint64
	at     time.Time
}

func (c *confirmation) covers(offset uint64) bool {
	return c != nil && c.offset <= offset && time.Since(c.at) < confirmationTTL
}

// confirmRetained notes that upstream has just accepted a subscription at offset.
func (sh *shard) confirmRetained(offset uint64) {
	if !sh.retentionConfirmation.Load().covers(offset) {
		sh.retentionConfirmation.Store(&confirmation{offset, time.Now()})
	}
}

// canServeFromRing reports whether a subscriber can start at offset without an upstream subscription of its own. The
// ring knows only when records reached the relay, not their age. For a stream with an age limit, records that predate
// the feed are therefore served only if upstream has recently confirmed that it retains them.
func (sh *shard) canServeFromRing(ctx context.Context, offset uint64) bool {
	if !sh.fed.Holds(offset) || sh.stream.maxAge() != 0 && offset < sh.liveFrom.Load() && !sh.retentionConfirmation.Load().covers(offset) {
		return false
	}
	if offset >= sh.oldest.Load() && offset < sh.knownMark() {
		_ = sh.refreshOldest(ctx) // the last known offset applies, so that the ring stays readable while upstream is unreachable
	}
	return offset >= max(sh.oldest.Load(), sh.fed.Cleaned())
}
