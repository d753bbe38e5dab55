package stream

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"felix.dev/felix/broker/internal/base/changes"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/base/producermem"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/broker/wire"
)

// Config configures one shard. Zero values select the documented defaults.
type Config struct {
	Name  Name
	Shard uint32
	// TailBytes limits the size of the tail ring, which evicts its oldest batches to fit. The default is 64 MiB.
	TailBytes int64
	// Queue limits the lag of each subscription. The default is 4096 entries, 128 MiB and DropNew. For a memory shard
	// under Block, Queue.Bytes is capped at TailBytes, because the ring must retain the undelivered records.
	Queue Queue
	// BlockTimeout is how long a subscription may block publishers before it is treated as lagged. The default is 30 s.
	BlockTimeout time.Duration
	// PublishWait is how long subscribers under the Block policy may delay a publish before it fails as overloaded. The
	// default, 10 s, is below client timeouts.
	PublishWait time.Duration
	// PollInterval is how often idle subscriptions check for records in case a wake-up was lost. The default is 5 s.
	PollInterval time.Duration
	// BatchEvents (default 64) and BatchBytes (default 256 KiB) limit a frame that merges small publishes.
	BatchEvents int
	BatchBytes  int
	// MaxBytes, if not 0, is the size at which the shard rejects publishes. A memory shard with this limit never evicts
	// records to free space. For a replica, the Proposer enforces the limit.
	MaxBytes int64
	// MaxAge is the age at which records leave the ring of a memory shard or a fed shard, or 0 for no limit. A fed shard then
	// reads them from its history. Other shards use the retention of their log (see Shard.Retain).
	MaxAge time.Duration
	// Compress sends compressed frames to the subscriptions that can read them.
	Compress bool
	// CompressStorage makes the shard compress batches with message IDs for its log. Other batches arrive compressed.
	CompressStorage bool
	// TombstoneLifetime is 0 unless key compaction is enabled.
	TombstoneLifetime time.Duration
	// Expire, if set, removes expired records. It is called between appends when a write would exceed MaxBytes.
	Expire func()
	// RetentionChecked, if set, receives the outcome of each retention check of a durable shard, and nil when the shard closes.
	RetentionChecked func(error)
	// First is the first offset of a memory shard. It must exceed every offset ever assigned under the shard's name.
	First uint64
	// Reserve durably records that a memory shard's offsets below upTo must never be reused, even after a crash. It
	// returns the end of the reserved range. The shard calls it again before assigning an offset beyond that range.
	Reserve func(upTo uint64) (mark uint64, err error)
	// StateEnabled reports whether a shard that has no state yet may accept commands. If nil, commands are accepted.
	StateEnabled func() bool
	// Memory is the broker's memory budget. If it is nil, only the limits above apply.
	Memory *memory.Budget
	// StateMemory is charged for the shard's state and admits its commands. It may be nil, and must not be shared.
	StateMemory *statemem.Account
	// ProducerMemory is charged for the state of the shard's idempotent producers. It may be nil.
	ProducerMemory *producermem.Pool
	// ProducerExpiry reports whether that state may expire, which changes its format. It must not block. If it is nil,
	// only the number of producers is limited.
	ProducerExpiry func() bool

	// Changes receives the shard's name after anything changes that the broker's periodic loops read. It may be nil. If it
	// is set for a memory shard or a durable shard, the broker must call Shard.WakeRetention.
	Changes *changes.Feed[Name]

	// Clock timestamps and expires records. If it is nil, Now is used.
	Clock Clock
	// Now measures intervals. Jitter returns a random number in [0,1), which varies PollInterval. Both are optional.
	Now    func() time.Time
	Jitter func() float64
}

func (c *Config) setDefaults() {
	c.TailBytes = cmp.Or(c.TailBytes, 64<<20)
	c.Queue.Entries = cmp.Or(c.Queue.Entries, 4096)
	c.Queue.Bytes = cmp.Or(c.Queue.Bytes, 128<<20)
	c.BlockTimeout = cmp.Or(c.BlockTimeout, 30*time.Second)
	c.PublishWait = cmp.Or(c.PublishWait, 10*time.Second)
	c.PollInterval = cmp.Or(c.PollInterval, 5*time.Second)
	c.BatchEvents = cmp.Or(c.BatchEvents, 64)
	c.BatchBytes = cmp.Or(c.BatchBytes, 256<<10)
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.RetentionChecked == nil {
		c.RetentionChecked = func(error) {}
	}
	if c.Jitter == nil {
		c.Jitter = rand.Float64
	}
}

// WithDefaults returns c with the defaults applied to unset fields.
func (c Config) WithDefaults() Config {
	c.setDefaults()
	return c
}

// Validate returns an error that lists every invalid field.
func (c *Config) Validate() error {
	var errs []error
	invalid := func(field string, v any) { errs = append(errs, fmt.Errorf("stream: %s: %v is out of range", field, v)) }
	if c.TailBytes < 0 {
		invalid("tail bytes", c.TailBytes)
	}
	if c.MaxBytes < 0 {
		invalid("max bytes", c.MaxBytes)
	}
	if c.MaxAge < 0 {
		invalid("max age", c.MaxAge)
	}
	if c.Queue.Entries < 0 || c.Queue.Entries > 1<<20 {
		invalid("queue entries", c.Queue.Entries)
	}
	if c.Queue.Bytes < 0 {
		invalid("queue bytes", c.Queue.Bytes)
	}
	if c.BlockTimeout < 0 || c.PublishWait < 0 || c.PollInterval < 0 {
		invalid("timeout", min(c.BlockTimeout, c.PublishWait, c.PollInterval))
	}
	if c.BatchEvents < 0 || c.BatchBytes < 0 || c.BatchBytes > wire.MaxRecordsBytes {
		invalid("batch limits", fmt.Sprintf("%d events, %d bytes", c.BatchEvents, c.BatchBytes))
	}
	return errors.Join(errs...)
}
