package backend

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/base/changes"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/base/notify"
	"felix.dev/felix/broker/internal/base/readcache"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/lifecycle/sizelimit"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/sleep"
)

// Env holds the broker-wide settings from which shard and log configurations are derived.
type Env struct {
	DataDir string // empty if the broker has no storage
	FS      vfs.FS // holds the logs
	Volume  vfs.FS // holds the streams' directories and marker files
	// Capabilities decides which formats shards and logs may write.
	Capabilities *capability.Gate
	// LeadsMetadata reports whether this broker leads the metadata group. It is nil on a standalone broker.
	LeadsMetadata func() bool
	Reserve       *datadir.Reserve
	Memory        *memory.Budget
	StateMemory   *statemem.Pool
	ReadCache     *readcache.Cache
	// Changes receives the name of each stream that periodic loops must visit.
	Changes *changes.Feed[stream.Name]
	// CompactionDue wakes the cleaner. Its capacity is 1.
	CompactionDue chan struct{}
	// RedirectTime is the longest time over which a former leader redirects its subscribers.
	RedirectTime time.Duration
	// IndexesTimestamps is set if the broker maintains time indexes in the background.
	IndexesTimestamps bool

	// Defaults for streams that do not override them.
	Shard        stream.Config
	SegmentBytes int64
	Fsync        catalog.Fsync

	// Routes is notified when the Route of a shard may have changed.
	Routes  *notify.Signal
	Clock   stream.Clock // clock for timestamps and retention; if nil, the host's clock is used unchecked
	Metrics *metrics.Metrics
	Log     *slog.Logger
	// Background receives the failures of background work. It may be nil.
	Background *background.Tracker
}

// NewHealth returns the health tracker for a shard.
func (env *Env) NewHealth(e *catalog.Entry, shard int) *Health {
	return &Health{
		Log: env.Log.With(slog.String("stream", e.Spec.Name.String()), slog.Int("shard", shard)), metrics: env.Metrics, reserve: env.Reserve,
		changes: env.Changes.NewSource(stream.Name(e.Spec.Name)),
	}
}

// NewAccount returns an account for the state of one shard of a stream.
func (env *Env) NewAccount(name catalog.Name) *statemem.Account {
	return env.StateMemory.NewAccount(statemem.Owner{Tenant: name.Tenant, Stream: name.String()})
}

// ShardConfig combines a stream's settings with the defaults.
func (env *Env) ShardConfig(spec *catalog.StreamSpec, shard int) stream.Config {
	spec = new(spec.WithLogSettings())
	cfg := env.Shard
	cfg.Name, cfg.Shard, cfg.Clock, cfg.Memory = stream.Name(spec.Name), uint32(shard), env.Clock, env.Memory
	cfg.StateMemory, cfg.Changes = env.NewAccount(spec.Name), env.Changes
	if !spec.Name.IsCache() { // a cache needs no check, because creating it already required this format version
		cfg.StateEnabled = func() bool { return env.Capabilities.Require(capability.ShardState) == nil }
	}
	cfg.TailBytes = cmp.Or(spec.TailBytes, cfg.TailBytes)
	cfg.Compress = spec.Compression == catalog.CompressionZstd
	cfg.CompressStorage = spec.StorageCompression == catalog.CompressionZstd
	if spec.Compaction.Enabled {
		cfg.TombstoneLifetime = spec.Compaction.TombstoneLifetime
	}
	cfg.Queue.Entries = cmp.Or(spec.Queue.Entries, cfg.Queue.Entries)
	cfg.Queue.Bytes = cmp.Or(spec.Queue.Bytes, cfg.Queue.Bytes)
	if spec.Queue.OnFull != "" {
		cfg.Queue.OnFull, _ = stream.ParseOnFull(string(spec.Queue.OnFull)) // the catalog rejects unknown values
	}
	if spec.Durability == catalog.Memory { // a memory shard has no log, so retention applies to its tail ring
		cfg.MaxAge = spec.Retention.MaxAge
		if cfg.Queue.OnFull == stream.CatchUp {
			cfg.Queue.OnFull = stream.DropNew
		}
		if spec.TailBytes == 0 && spec.Retention.MaxBytes > 0 {
			cfg.TailBytes = sizelimit.OfShard(spec)
		}
	}
	if spec.Retention.OnFull == catalog.RejectNew {
		cfg.MaxBytes = sizelimit.OfShard(spec)
	}
	return cfg
}

// LogConfig returns the configuration of a shard's log.
func (env *Env) LogConfig(e *catalog.Entry, i int) (seglog.Config, error) {
	spec := new(e.Spec.WithLogSettings())
	changed := env.Changes.NewSource(stream.Name(spec.Name))
	cfg := seglog.Config{
		FS: env.FS, Dir: datadir.ShardDir(env.DataDir, e, i), SegmentBytes: env.SegmentBytes, Prefill: true,
		First: e.NewLogOffset(i), Log: env.Log, Background: env.Background, NoteTimestamps: env.IndexesTimestamps,
		MayPunch: func() bool { return env.Capabilities.Enabled(capability.PartialSegments) },

		ReadCache:         env.ReadCache,
		ReserveKeyIndexer: func(bytes int64) (func(), bool) { return env.reserveKeyIndexer(bytes, changed) },
		CompactionDue: func() {
			changed.Note()
			sleep.Wake(env.CompactionDue)
		},
	}
	if cfg.First != e.FirstOffsets[i] {
		// An existing log may have been created at a different first offset, so accept two more values. Release
		// 0.2.0 started a cache shard at its own entry of FirstOffsets. Until a forced recovery raises it,
		// NewLogOffset usually equals the highest entry of FirstOffsets.
		cfg.FormerFirsts = []uint64{e.FirstOffsets[i], slices.Max(e.FirstOffsets)}
	}
	if env.Clock != nil {
		cfg.Now, cfg.Cutoff = env.Clock.Now, env.Clock.Cutoff
	}
	limits := EnforcedRetention(e)
	cfg.MaxBytes, cfg.MaxAge, cfg.KeepAll, cfg.Compacted = limits.MaxBytes, limits.MaxAge, limits.KeepAll, limits.Compacted
	mode, every := env.Fsync.Mode, env.Fsync.Every
	if spec.Fsync.Mode != "" {
		mode, every = spec.Fsync.Mode, cmp.Or(spec.Fsync.Every, every)
	}
	if mode == catalog.FsyncInterval {
		cfg.Fsync, cfg.FsyncEvery = seglog.FsyncInterval, every
	}
	b, err := hex.DecodeString(e.Incarnation)
	if err != nil || len(b) != len(cfg.Incarnation) {
		return cfg, fmt.Errorf("broker: incarnation %q of stream %s is not 32 hexadecimal digits", e.Incarnation, spec.Name)
	}
	copy(cfg.Incarnation[:], b)
	return cfg, nil
}

// reserveKeyIndexer lets a log build its key index unless the disk is full or memory is short. It reports the end of
// the work as a change, because the size of the index is a metric.
func (env *Env) reserveKeyIndexer(bytes int64, changed *changes.Source[stream.Name]) (release func(), ok bool) {
	if env.Reserve.Full() || env.Memory.Exhausted() {
		return nil, false
	}
	env.Memory.Charge(memory.Egress, bytes)
	return func() {
		env.Memory.Release(memory.Egress, bytes)
		changed.Note()
	}, true
}

// CopyConfig is like LogConfig, but for a replica or a copy of a moving shard. Such a log syncs and trims only on
// request. The caller must call SetRetention on the open log, because the limits determine the segment size.
func (env *Env) CopyConfig(e *catalog.Entry, i int) (seglog.Config, error) {
	cfg, err := env.LogConfig(e, i)
	cfg.Fsync, cfg.FsyncEvery, cfg.MaxBytes, cfg.MaxAge = seglog.FsyncManual, 0, 0, 0
	return cfg, err
}

// EnforcedRetention is like ShardRetention, but removes nothing from a standby, which follows its source instead.
func EnforcedRetention(e *catalog.Entry) seglog.Retention {
	r := ShardRetention(&e.Spec)
	if e.Mirror.Standby {
		r.MaxAge, r.KeepAll = 0, r.MaxBytes > 0 // the size limit still determines the size of segments
	}
	return r
}

// ShardRetention returns one shard's share of a stream's retention limits.
func ShardRetention(spec *catalog.StreamSpec) seglog.Retention {
	spec = new(spec.WithLogSettings())
	r := seglog.Retention{MaxAge: spec.Retention.MaxAge, Compacted: spec.Compaction.Enabled}
	if spec.Retention.MaxBytes > 0 {
		r.MaxBytes = sizelimit.OfShard(spec)
		r.KeepAll = spec.Retention.OnFull == catalog.RejectNew
	}
	return r
}
