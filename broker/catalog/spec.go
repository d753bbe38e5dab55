package catalog

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
)

// DefaultNamespace is the namespace of a stream that names none.
const DefaultNamespace = "default"

// Durability says what acknowledged means for a stream.
type Durability string

// Durabilities. A single broker has no Quorum.
const (
	Memory  Durability = "Memory"  // the owner has it in memory
	Durable Durability = "Durable" // it is on the owner's disk
	Quorum  Durability = "Quorum"  // it is on the disks of a majority of a group
	// Postgres: it is committed in a database, which every broker reads and nobody owns.
	Postgres Durability = "Postgres"
)

// errQuorumAlone is what a broker outside a cluster says to a Quorum stream.
var errQuorumAlone = fmt.Errorf("durability %s needs a cluster: start the broker as a cluster member, or use %s", Quorum, Durable)

// OnFull says what happens when a subscription's lag passes its bound.
type OnFull string

// Overflow policies. Empty is the broker's default.
const (
	DropNew OnFull = "DropNew"
	Block   OnFull = "Block"
	CatchUp OnFull = "CatchUp"
)

// FsyncMode says when a durable stream's log is synced.
type FsyncMode string

// Fsync modes. Empty is the broker's default.
const (
	FsyncAlways   FsyncMode = "Always"
	FsyncInterval FsyncMode = "Interval"
)

// Compression is how a stream's records are compressed for delivery.
type Compression string

// Compression settings.
const (
	CompressionNone Compression = ""
	CompressionZstd Compression = "zstd"
)

// Limits of a stream's settings.
const (
	MaxShards       = 256
	MaxQueueEntries = 1 << 20
	MinTailBytes    = 64 << 10
	MaxTailBytes    = 16 << 30
)

// WhenFull says what happens at a stream's MaxBytes.
type WhenFull string

// What happens at MaxBytes. DropOldest is left out wherever settings are written.
const (
	DropOldest WhenFull = ""          // old records make room for new ones
	RejectNew  WhenFull = "RejectNew" // new ones are refused until there is room
)

// Retention bounds what a stream keeps. Zero: no bound.
type Retention struct {
	MaxBytes int64         `json:"max_bytes,omitempty"`
	MaxAge   time.Duration `json:"max_age_ns,omitempty"`
	OnFull   WhenFull      `json:"on_full,omitempty"`
}

// Queue bounds how far a subscription may lag. Zero: the broker's default.
type Queue struct {
	Entries int    `json:"entries,omitempty"`
	Bytes   int64  `json:"bytes,omitempty"`
	OnFull  OnFull `json:"on_full,omitempty"`
}

// Fsync says when a log is synced. Zero: the broker's default.
type Fsync struct {
	Mode  FsyncMode     `json:"mode,omitempty"`
	Every time.Duration `json:"every_ns,omitempty"` // for FsyncInterval; 0: the broker's default
}

// Database is where the records of a Postgres stream are. Of others it is zero.
type Database struct {
	// DSNFile is a file on every broker that holds the connection string.
	DSNFile string `json:"dsn_file,omitempty"`
	// Stream is its name in the database; empty: that of the stream.
	Stream string `json:"stream,omitempty"`
}

// maxDatabaseText bounds the texts of a Database.
const maxDatabaseText = 255

// StreamSpec is what somebody wants a stream to be. It can be compared with ==.
type StreamSpec struct {
	Name       Name
	Shards     uint32     // 0: 1. May only grow
	Durability Durability // empty: Durable. Never changes
	Routing    wire.Routing
	Retention  Retention
	Queue      Queue
	TailBytes  int64 // 0: the broker's default
	Fsync      Fsync
	Database   Database // never changes

	Compression Compression
	Cache       CacheLimits // zero unless Name.IsCache
}

// Normalized fills in what does not depend on the broker's configuration.
func (s StreamSpec) Normalized() StreamSpec {
	if s.Name.Namespace == "" {
		s.Name.Namespace = DefaultNamespace
	}
	if s.Shards == 0 {
		s.Shards = 1
	}
	if s.Durability == "" {
		s.Durability = Durable
	}
	if s.Durability == Postgres && s.Database.Stream == "" {
		s.Database.Stream = s.Name.Stream
	}
	if s.Name.IsCache() {
		s.Cache = s.Cache.normalized()
	}
	return s
}

// Validate reports every problem of the settings at once, as an *InvalidError.
func (s StreamSpec) Validate() error {
	s = s.Normalized()
	var errs []error
	add := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	if err := s.Name.ValidateEntry(); err != nil {
		errs = append(errs, err)
	}
	add(s.Shards > MaxShards, "shards %d: must be at most %d", s.Shards, MaxShards)
	add(!slices.Contains([]Durability{Memory, Durable, Quorum, Postgres}, s.Durability), "durability %q: must be %s, %s, %s or %s", s.Durability, Memory, Durable, Quorum, Postgres)
	add(s.Routing != wire.RoutingModulo && s.Routing != wire.RoutingJump, "unknown routing %v", s.Routing)
	add(s.Compression != CompressionNone && s.Compression != CompressionZstd, "compression %q: must be none or %s", s.Compression, CompressionZstd)
	errs = append(errs, s.cacheErrors()...)

	r := s.Retention
	add(r.MaxBytes < 0, "retention of %d bytes is negative", r.MaxBytes)
	add(r.MaxAge != 0 && r.MaxAge < time.Second, "retention of %v: must be at least 1s", r.MaxAge)
	add(r.OnFull != DropOldest && r.OnFull != RejectNew, "retention onFull %q: must be DropOldest or %s", r.OnFull, RejectNew)
	add(r.OnFull == RejectNew && r.MaxBytes == 0, "retention onFull %s requires a retention size in bytes", RejectNew)

	q := s.Queue
	add(q.Entries < 0 || q.Entries > MaxQueueEntries, "queue of %d entries: must be between 0 and %d", q.Entries, MaxQueueEntries)
	add(q.Bytes < 0, "queue of %d bytes is negative", q.Bytes)
	add(!slices.Contains([]OnFull{"", DropNew, Block, CatchUp}, q.OnFull), "onFull %q: must be %s, %s or %s", q.OnFull, DropNew, Block, CatchUp)
	add(s.TailBytes != 0 && (s.TailBytes < MinTailBytes || s.TailBytes > MaxTailBytes),
		"tail of %d bytes: must be between %d and %d", s.TailBytes, MinTailBytes, int64(MaxTailBytes))

	f := s.Fsync
	add(!slices.Contains([]FsyncMode{"", FsyncAlways, FsyncInterval}, f.Mode), "fsync %q: must be %s or %s", f.Mode, FsyncAlways, FsyncInterval)
	add(f.Every < 0, "fsync interval %v is negative", f.Every)
	add(f.Every != 0 && f.Mode != FsyncInterval, "fsync interval requires fsync %s", FsyncInterval)

	if s.Durability == Quorum {
		add(f != Fsync{}, "fsync cannot be set on a %s stream: records are always on disk before they are acknowledged", Quorum)
	}
	db := s.Database
	if s.Durability == Postgres {
		add(s.Shards > 1, "shards %d: a %s stream must have one shard, because the database serializes its appends", s.Shards, Postgres)
		add(f != Fsync{}, "fsync cannot be set on a %s stream: records are acknowledged when the database commits them", Postgres)
		add(r.OnFull == RejectNew, "retention onFull %s is not supported on a %s stream: appends made in SQL bypass the broker", RejectNew, Postgres)
		add(db.DSNFile == "", "a %s stream requires a DSN file", Postgres)
		add(len(db.DSNFile) > maxDatabaseText || len(db.Stream) > maxDatabaseText, "the DSN file name and the database stream name must each be at most %d bytes", maxDatabaseText)
	} else {
		add(db != Database{}, "a DSN file can only be set on %s streams", Postgres)
	}
	if s.Durability == Memory {
		add(q.OnFull == CatchUp, "onFull %s needs a log, and a memory stream has none", CatchUp)
		add(f != Fsync{}, "fsync needs a log, and a memory stream has none")
		add(r.MaxAge != 0 && r.MaxBytes == 0, "a memory stream with a retention time also requires a retention size in bytes")
	}
	if len(errs) == 0 {
		return nil
	}
	return &InvalidError{Name: s.Name, Err: errors.Join(errs...)}
}
