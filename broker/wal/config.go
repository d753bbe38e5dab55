package wal

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/background"
)

const (
	defaultFileBytes    = 64 << 20
	defaultMaxBytes     = 512 << 20
	defaultBatchBytes   = 4 << 20
	defaultBulkBytes    = 32 << 10
	defaultCacheBytes   = 32 << 20
	defaultAloneTimeout = 200 * time.Millisecond

	maxFileBytes  = 1 << 30
	maxBatchBytes = 64 << 20

	// maxKeyBytes limits the key of a journal or an entry store. Log.Journal and Log.Entries reject a longer key.
	maxKeyBytes = 200
	// maxItemBytes limits the encoded size of one journal append or entry. A larger one is rejected.
	maxItemBytes = 64 << 20
)

// Config specifies the location and behavior of a write-ahead log. Only Dir is required.
type Config struct {
	FS  vfs.FS // defaults to vfs.OS
	Dir string // the log's own directory; created if missing

	FileBytes int64 // size at which the log rolls to a new file; defaults to 64 MiB
	MaxBytes  int64 // total size above which Pressure is called; appends are still accepted; defaults to 512 MiB

	// BatchBytes limits the data queued for the next commit. An append that would exceed it blocks, and a
	// larger item gets its own batch. It defaults to 4 MiB.
	BatchBytes int
	// CacheBytes limits the memory for the recent entries of all stores together. It defaults to 32 MiB. A
	// negative value disables the cache.
	CacheBytes int64
	// Alone is how long one key may be the only writer before Journal.Append starts to return false. A sole writer
	// gains nothing from group commit and can sync its own file instead. Alone defaults to 200 ms. If it is negative,
	// Journal.Append also accepts a sole writer's appends.
	Alone time.Duration

	// Pressure, if set, is called every second while the log exceeds MaxBytes. It receives the keys that pin the oldest
	// file, whose owners should release data. It runs on its own goroutine and may block. Close waits for it.
	Pressure func(keys []string)
	// Reclaim, if set, is like Pressure, but lets the log shrink before it reaches MaxBytes. It is called while most
	// writes change shard state (see NoteState), and receives each key's highest index or offset in the oldest file.
	Reclaim func(pins map[string]uint64)
	// Synced, if set, receives the duration and result of each file sync. It must not block or call the log.
	Synced func(took time.Duration, err error)

	// Memory is the broker's memory budget, or nil. A small budget lowers the default of CacheBytes.
	Memory *memory.Budget

	Now func() time.Time // defaults to time.Now
	Log *slog.Logger     // if nil, nothing is logged
	// Background receives the failures of background work. It may be nil.
	Background *background.Tracker

	random io.Reader // source of log ids and file salts; only tests override it
	// bulkBytes is the mean batch size from which the log neither preallocates nor uses the page cache, because both then
	// cost more than they save. Only tests override it.
	bulkBytes   int64
	forceDirect bool // whether to try direct I/O on any file system; only tests set it
}

// Validate reports all problems in the configuration.
func (c *Config) Validate() error {
	var errs []error
	addErr := func(format string, args ...any) { errs = append(errs, fmt.Errorf("wal: config: "+format, args...)) }
	if c.Dir == "" {
		addErr("dir is empty")
	}
	if c.FileBytes < 0 || c.FileBytes > maxFileBytes {
		addErr("file bytes %d: must be between 0 and %d", c.FileBytes, maxFileBytes)
	}
	if c.MaxBytes < 0 {
		addErr("max bytes %d is negative", c.MaxBytes)
	}
	if c.BatchBytes < 0 || c.BatchBytes > maxBatchBytes {
		addErr("batch bytes %d: must be between 0 and %d", c.BatchBytes, maxBatchBytes)
	}
	return errors.Join(errs...)
}

// WithDefaults returns a copy of c with unset fields set to their defaults.
func (c Config) WithDefaults() Config {
	c.setDefaults()
	return c
}

func (c *Config) setDefaults() {
	if c.FS == nil {
		c.FS = vfs.OS
	}
	c.FileBytes = cmp.Or(c.FileBytes, defaultFileBytes)
	c.MaxBytes = cmp.Or(c.MaxBytes, defaultMaxBytes)
	c.BatchBytes = cmp.Or(c.BatchBytes, defaultBatchBytes)
	c.CacheBytes = cmp.Or(c.CacheBytes, c.Memory.Scale(defaultCacheBytes, 16))
	c.bulkBytes = cmp.Or(c.bulkBytes, defaultBulkBytes)
	c.Alone = cmp.Or(c.Alone, defaultAloneTimeout)
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.random == nil {
		c.random = rand.Reader
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
}
