package seglog

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"felix.dev/felix/broker/internal/base/readcache"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/background"
)

// Fsync selects when an append counts as committed.
type Fsync uint8

const (
	// FsyncAlways commits an append after a sync that covers it.
	FsyncAlways Fsync = iota
	// FsyncInterval commits an append after the write and syncs within FsyncEvery. A power loss loses the
	// records written since the last sync. A process crash loses nothing.
	FsyncInterval
	// FsyncManual commits an append after the write. The log syncs only in Sync, Checkpoint, Close and when a
	// segment rolls, and removes records only in TrimTo and Reset. This mode is for owners that can restore
	// unsynced records from their own log.
	FsyncManual
)

const (
	defaultSegmentBytes = 64 << 20
	defaultIndexEvery   = 64 << 10
	defaultFsyncEvery   = time.Second
	defaultJournalMax   = 32 << 10

	// A log with MaxBytes uses smaller segments, so that size retention frees about an eighth of the limit at a time.
	segmentsPerMaxBytes   = 8
	minSegmentForMaxBytes = 64 << 10
)

// Config specifies the location and behavior of a log. Only Dir is required.
type Config struct {
	FS  vfs.FS // defaults to vfs.OS
	Dir string // the log's own directory; created if missing
	// DirDurable means that the caller has durably created Dir, so the log does not sync the directories above it.
	DirDurable bool
	// NoteTimestamps makes appends collect the summaries that Log.SkipAppended uses.
	NoteTimestamps bool

	// SegmentBytes is the size at which a segment rolls, 64 MiB by default. If MaxBytes is set, the size is at most an
	// eighth of MaxBytes or 64 KiB, whichever is larger. An append is never split, so a large one can exceed the size.
	SegmentBytes int64
	IndexEvery   int           // bytes between entries of the sparse index; defaults to 64 KiB
	Fsync        Fsync         // defaults to FsyncAlways
	FsyncEvery   time.Duration // the sync period of FsyncInterval; defaults to 1 s
	// Prefill preallocates segments with zeros in the background, which makes syncs cheaper and uses up to 32
	// MiB more disk. It applies only in FsyncAlways mode, and not to a small log or while appends are very large
	// or use the journal.
	Prefill bool

	First       uint64   // the offset at which a new log starts
	Incarnation [16]byte // identifies the log; Open rejects segments of another incarnation with ErrFormat
	// FormerFirsts lists other values that First may have had when an existing log was created. Open does not expect a
	// state snapshot for an oldest segment that starts at one of them.
	FormerFirsts []uint64

	// Journal stores FsyncAlways appends until their segment is synced, so that many logs share one sync. Open replays
	// the journal in every mode, because the log may have used it earlier. If Journal is nil, or an append is larger
	// than JournalMax bytes (32 KiB by default), the append waits for a sync of its segment instead.
	Journal    Journal
	JournalMax int

	MaxBytes int64         // size limit; retention removes the oldest segments to meet it; 0 means no limit
	MaxAge   time.Duration // age limit; retention removes segments whose newest record is older; 0 means no limit
	KeepAll  bool          // disables removal by MaxBytes, so the owner must limit its appends; see Log.Expire

	// Compacted means that the owner compacts the log. MaxBytes then counts only the records that compaction has reached,
	// and obeys Log.SetEviction. The owner should delay its appends while Stats.Overflowing is set.
	Compacted bool
	// CompactionDue is called when a Compacted log outgrows MaxBytes. Evicting is called after MaxBytes has removed
	// records from such a log, with the oldest offset. Both are optional, and must not block or call the log.
	CompactionDue func()
	Evicting      func(oldest uint64)

	// MayPunch reports whether retention may free the start of a segment by punching a hole in the file, which changes
	// the segment's format to version 2. While MayPunch reports false, a trim that needs a hole returns an error. If
	// MayPunch is nil, space is freed only in whole segments.
	MayPunch func() bool

	// ReserveKeyIndexer reserves memory for building the key index. If it reports false, the index is not extended
	// for now. If it is nil, no reservation is needed.
	ReserveKeyIndexer func(bytes int64) (release func(), ok bool)

	// ReadCache speeds up reads by key. The logs of a broker share one. It may be nil.
	ReadCache *readcache.Cache

	// RestoreState is called by Open with the newest intact state snapshot, before any call of OnRecover. If
	// it returns an error, Open tries an older snapshot.
	RestoreState func(state []byte) error
	// OnRecover is called by Open for each record after that snapshot, or for each record of the last segment
	// if RestoreState is nil. The record's Frame is valid only during the call.
	OnRecover func(Record)
	// SnapshotState returns the owner's state. It is called when a segment rolls, which can happen inside Append before
	// the records are written. The state must cover all earlier appends, but not the append in progress.
	SnapshotState func() []byte

	// Committed is called whenever the first uncommitted offset increases, with that offset, possibly before the
	// corresponding Append returns. Calls do not overlap. Under FsyncAlways all lower offsets are durable; in the other
	// modes they are written. If the log is poisoned, a final call passes an error that wraps ErrPoisoned. Committed
	// must not call Append or Close.
	Committed func(next uint64, err error)

	// Synced and Trimmed are optional metrics hooks. Synced receives the duration and result of each sync of
	// records, and Trimmed the number of segments that retention removed. They run on the log's goroutines or
	// inside Trim, and must not block or call the log.
	Synced  func(took time.Duration, err error)
	Trimmed func(segments int)

	// Cutoff returns the time before which records count as older than maxAge. It defaults to Now minus maxAge.
	Cutoff func(maxAge time.Duration) time.Time

	Now func() time.Time // defaults to time.Now
	Log *slog.Logger     // if nil, nothing is logged
	// Background receives the failures of background work. It may be nil.
	Background *background.Tracker

	prefill prefillSizes // preallocation sizes; only tests override the defaults
}

// Validate reports all problems in the configuration.
func (c *Config) Validate() error {
	var errs []error
	addErr := func(format string, args ...any) { errs = append(errs, fmt.Errorf("seglog: config: "+format, args...)) }
	if c.Dir == "" {
		addErr("dir is empty")
	}
	if c.SegmentBytes < 0 {
		addErr("segment bytes %d is negative", c.SegmentBytes)
	}
	if c.IndexEvery < 0 {
		addErr("index interval %d is negative", c.IndexEvery)
	}
	if c.Fsync > FsyncManual {
		addErr("unknown fsync mode %d", c.Fsync)
	}
	if c.JournalMax < 0 {
		addErr("journal max %d is negative", c.JournalMax)
	}
	if c.Fsync == FsyncManual && (c.MaxBytes != 0 || c.MaxAge != 0) {
		addErr("retention is not supported with fsync mode %d", c.Fsync)
	}
	if c.FsyncEvery < 0 {
		addErr("fsync interval %s is negative", c.FsyncEvery)
	}
	if c.MaxBytes < 0 {
		addErr("max bytes %d is negative", c.MaxBytes)
	}
	if c.MaxAge < 0 {
		addErr("max age %s is negative", c.MaxAge)
	}
	if c.SnapshotState != nil && c.RestoreState == nil {
		addErr("SnapshotState requires RestoreState")
	}
	return errors.Join(errs...)
}

func (c *Config) setDefaults() {
	if c.FS == nil {
		c.FS = vfs.OS
	}
	c.SegmentBytes = cmp.Or(c.SegmentBytes, defaultSegmentBytes)
	c.SegmentBytes = segmentBytesFor(c.SegmentBytes, c.MaxBytes)
	c.IndexEvery = cmp.Or(c.IndexEvery, defaultIndexEvery)
	c.FsyncEvery = cmp.Or(c.FsyncEvery, defaultFsyncEvery)
	if c.Fsync == FsyncManual { // appends do not wait for syncs, so preallocation gains nothing
		c.Prefill = false
	}
	c.JournalMax = cmp.Or(c.JournalMax, defaultJournalMax)
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.prefill == (prefillSizes{}) {
		c.prefill = defaultPrefill
	}
}

func segmentBytesFor(configured, maxBytes int64) int64 {
	if maxBytes <= 0 {
		return configured
	}
	return min(configured, max(maxBytes/segmentsPerMaxBytes, minSegmentForMaxBytes))
}

// WithDefaults returns a copy of c with unset fields set to their defaults.
func (c Config) WithDefaults() Config {
	c.setDefaults()
	return c
}
