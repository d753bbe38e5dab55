package stream

import "time"

// Clock timestamps a shard's records and determines when they expire.
type Clock interface {
	// Now returns the time for new records and for the deadlines of cache keys and consumer group claims.
	Now() time.Time
	// Cutoff returns the time before which a record is known to be older than maxAge.
	Cutoff(maxAge time.Duration) time.Time
	// MayExpireKeys reports whether cache keys whose deadline has passed may be deleted.
	MayExpireKeys() bool
}

// trustedClock is a Clock that assumes that its time source is always correct.
type trustedClock func() time.Time

func (c trustedClock) Now() time.Time                        { return c() }
func (c trustedClock) Cutoff(maxAge time.Duration) time.Time { return c().Add(-maxAge) }
func (trustedClock) MayExpireKeys() bool                     { return true }

func (s *Shard) clock() Clock {
	if s.cfg.Clock != nil {
		return s.cfg.Clock
	}
	return trustedClock(s.cfg.Now)
}

// Now returns the time of Config.Clock, or of Config.Now if there is no Clock.
func (s *Shard) Now() time.Time { return s.clock().Now() }

// Cutoff returns the time before which a timestamp of the shard is known to be older than maxAge, despite clock steps.
func (s *Shard) Cutoff(maxAge time.Duration) time.Time { return s.clock().Cutoff(maxAge) }

// MayExpireKeys reports whether the shard's clock is reliable enough to delete cache keys.
func (s *Shard) MayExpireKeys() bool { return s.clock().MayExpireKeys() }
