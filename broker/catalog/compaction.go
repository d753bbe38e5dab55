package catalog

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const defaultTombstoneLifetime = 24 * time.Hour

// Compaction configures the removal of records that a later record with the same key supersedes. The durations are
// stored even if it is disabled.
type Compaction struct {
	Enabled bool `json:"enabled,omitempty"`
	// MinLag is the age below which a record is not compacted.
	MinLag time.Duration `json:"min_lag_ns,omitempty"`
	// MaxLag is the age at which a record is due for compaction, however little of the log is new. 0 means no deadline.
	MaxLag time.Duration `json:"max_lag_ns,omitempty"`
	// TombstoneLifetime is how long a tombstone remains after compaction has reached it. If compaction is enabled,
	// StreamSpec.Normalized replaces 0 with 24 hours.
	TombstoneLifetime time.Duration `json:"tombstone_lifetime_ns,omitempty"`
}

func (c Compaction) normalized() Compaction {
	if c.Enabled {
		c.TombstoneLifetime = cmp.Or(c.TombstoneLifetime, defaultTombstoneLifetime)
	}
	return c
}

// validateStorage checks StorageCompression and Compaction.
func (s StreamSpec) validateStorage() (errs []error) {
	add := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	c, codec := s.Compaction, s.StorageCompression
	unsupported := s.Durability != Durable && s.Durability != Quorum || s.Name.IsCache()
	add(codec != CompressionNone && codec != CompressionZstd, "storage compression %q: must be none or %s", codec, CompressionZstd)
	add(codec != CompressionNone && unsupported, "storage compression requires a %s or %s stream", Durable, Quorum)
	add(c != Compaction{} && unsupported, "compaction requires a %s or %s stream", Durable, Quorum)
	add(min(c.MinLag, c.MaxLag, c.TombstoneLifetime) < 0, "the compaction lags and the tombstone lifetime must not be negative")
	add(c.MaxLag > 0 && c.MaxLag < c.MinLag, "maximum compaction lag %v: must be at least the minimum lag of %v", c.MaxLag, c.MinLag)
	return errs
}

// createsStream reports whether cmd creates or imports a stream whose settings match.
func createsStream(cmd Command, matches func(*StreamSpec) bool) bool {
	switch c := cmd.(type) {
	case ImportStreams:
		return slices.ContainsFunc(c.Entries, func(e Entry) bool { return matches(&e.Spec) })
	case CreateStream:
		return matches(&c.Spec)
	}
	return false
}

func usesCompaction(cmd Command) bool {
	update, _ := cmd.(UpdateStream)
	return update.Change.Compaction != nil || createsStream(cmd, func(s *StreamSpec) bool { return s.Compaction != Compaction{} })
}

func usesStorageCompression(cmd Command) bool {
	update, _ := cmd.(UpdateStream)
	return update.Change.StorageCompression != nil || createsStream(cmd, func(s *StreamSpec) bool { return s.StorageCompression != CompressionNone })
}
