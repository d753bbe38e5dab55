package wal

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/iolock"
	"felix.dev/felix/internal/base/sleep"
)

// Log is an open write-ahead log. It is safe for concurrent use.
//
// The lock order is Entries.writeMu, Log.mu, Entries.mu. After Open, the last two are never held across disk
// I/O or a callback.
type Log struct {
	cfg   Config
	fs    vfs.FS
	log   *slog.Logger
	start time.Time

	mu             sync.Mutex // guards the fields of this group
	batchTaken     *sync.Cond // broadcast when pending is replaced, or the log fails or closes
	journals       map[string]*Journal
	stores         map[string]*Entries
	cacheOrder     cacheOrder
	lastID         uint32
	files          []*file // oldest first; the committer writes to the last
	spares         []spareFile
	blockedAppends int    // number of appends waiting on batchTaken
	pending        *batch // the batch for the next commit
	freeBatch      *batch // empty batch that replaces pending when a commit starts; nil during the commit
	plannedEnd     int64  // end position of the active file once the commit in progress is written
	declareEpoch   uint64 // incremented by a roll or failed batch, so that each owner writes a new kindDeclare record
	failure        error  // the error that poisoned the log; wraps ErrPoisoned and is never cleared
	closing        bool

	reclaiming bool         // whether the last complete file was mostly state writes, which enables Config.Reclaim; guarded by mu
	stateBytes atomic.Int64 // bytes of state writes in the active file

	// After Open, only the committer uses these fields. The active file is the last element of files, or nil.
	active        *file
	id            [16]byte
	nextBatch     uint64  // number of the next batch
	lastFile      uint64  // number of the newest file
	pendingRepair *repair // repair to complete before the next write; nil if there is none
	dirSyncNeeded bool    // whether the directory has file names that may not be durable yet

	meanBatchBytes int64 // moving average; owned by the committer
	direct         directWriter

	lastAppender       atomic.Pointer[ownerBase] // the owner of the latest append
	lastAppenderChange atomic.Int64              // when lastAppender last changed, in nanoseconds since start; 0 if never

	wakeCommitter chan struct{}
	wakeCleaner   chan struct{}
	wakePressure  chan struct{}
	stopping      chan struct{}
	committerDone chan struct{} // closed when the committer has returned
	wg            sync.WaitGroup
	closeOnce     iolock.Once
	closeErr      error

	spareCount    uint64 // sequence number in the name of the last spare file; owned by the cleaner
	lastDropError string // last logged error of dropFiles; owned by the cleaner
	commits       atomic.Uint64
	syncs         atomic.Uint64
	syncNanos     atomic.Int64
	appends       atomic.Uint64
	appendedBytes atomic.Int64
	droppedFiles  atomic.Uint64
}

// Open opens the log in cfg.Dir, creating it if necessary. If the log is corrupt, Open returns a
// *CorruptionError and modifies nothing.
//
// A full or read-only disk does not fail Open. It is reported in Recovery.ReadOnly, and the next append retries.
func Open(cfg Config) (*Log, Recovery, error) {
	if err := cfg.Validate(); err != nil {
		return nil, Recovery{}, err
	}
	cfg.setDefaults()
	l := &Log{
		cfg: cfg, fs: cfg.FS, log: cfg.Log, start: time.Now(),
		journals: make(map[string]*Journal), stores: make(map[string]*Entries),
		pending: newBatch(cfg.Memory), freeBatch: newBatch(cfg.Memory), declareEpoch: 1,
		wakeCommitter: make(chan struct{}, 1), wakeCleaner: make(chan struct{}, 1), wakePressure: make(chan struct{}, 1),
		stopping: make(chan struct{}), committerDone: make(chan struct{}),
	}
	l.batchTaken = sync.NewCond(&l.mu)
	rec, err := l.recover()
	if err != nil {
		l.closeFiles()
		return nil, rec, err
	}
	l.direct.unsupported = !cfg.forceDirect && !supportsDirect(cfg.Dir)
	l.wg.Add(3)
	go l.runCommitter()
	go l.runCleaner()
	go l.runPressure()
	sleep.Wake(l.wakeCleaner)
	return l, rec, nil
}

// Close commits the pending records, waits for the log's goroutines and closes the files. It blocks for as
// long as a sync hangs. Stop the log's users first: later appends fail with ErrClosed.
func (l *Log) Close() error {
	l.closeOnce.Do(func() {
		l.mu.Lock()
		l.closing = true
		l.batchTaken.Broadcast()
		l.mu.Unlock()
		close(l.stopping)
		l.wg.Wait()
		l.closeFiles()
		l.mu.Lock()
		l.closeErr = l.failure
		l.mu.Unlock()
	})
	return l.closeErr
}

func (l *Log) closeFiles() {
	l.direct.close()
	for _, f := range l.files {
		f.close()
	}
}

// Err returns the permanent error that makes appends fail, or nil if there is none. It does not report a full
// or read-only disk.
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.errLocked()
}

func (l *Log) errLocked() error {
	if l.closing {
		return ErrClosed
	}
	return l.failure
}

// Stats is a snapshot of a log's size and counters. The counters start at zero in Open.
type Stats struct {
	Files         int
	Bytes         int64  // total size of the files, excluding preallocated space
	MaxBytes      int64  // Config.MaxBytes, or its default
	Commits       uint64 // batches written and synced
	Syncs         uint64 // file syncs, including those of new file headers
	SyncTime      time.Duration
	Appends       uint64 // number of journal appends plus number of appended entries
	AppendedBytes int64
	Dropped       uint64   // files dropped after their data was released
	Pinned        []string // keys that pin the oldest file; empty if there is only one file
	Err           error    // the result of Log.Err
}

// Stats returns the log's statistics. The fields are not read atomically as a group.
func (l *Log) Stats() Stats {
	st := Stats{
		MaxBytes: l.cfg.MaxBytes,
		Commits:  l.commits.Load(), Syncs: l.syncs.Load(), SyncTime: time.Duration(l.syncNanos.Load()),
		Appends: l.appends.Load(), AppendedBytes: l.appendedBytes.Load(), Dropped: l.droppedFiles.Load(),
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	st.Files, st.Bytes, st.Err = len(l.files), l.bytesLocked(), l.errLocked()
	if len(l.files) > 1 {
		st.Pinned = l.pinningKeysLocked(l.files[0])
	}
	return st
}

func (l *Log) bytesLocked() (total int64) {
	for _, f := range l.files {
		total += f.end.Load()
	}
	return total
}

func (l *Log) pinningKeysLocked(f *file) (keys []string) {
	for o, upTo := range f.pins {
		if o.pins(upTo) {
			keys = append(keys, o.base().key)
		}
	}
	slices.Sort(keys)
	return keys
}

// poison makes all later appends fail with err, because the state on disk is unknown. The first error is retained.
func (l *Log) poison(err error) {
	l.mu.Lock()
	first := l.failure == nil
	if first {
		l.failure = err
		l.batchTaken.Broadcast()
	}
	l.mu.Unlock()
	if first {
		l.log.Error("write-ahead log poisoned: appends fail until it is reopened", "dir", l.cfg.Dir, "err", err)
	}
}

// failOrPoison classifies the error of an operation that can leave the state on disk unknown, and poisons the
// log unless the error is retryable.
func (l *Log) failOrPoison(op string, err error) error {
	fatal, err := classifyWriteError(op+" "+l.cfg.Dir, err)
	if fatal {
		l.poison(err)
	}
	return err
}

// wrapNonFatal wraps the error of an operation that did not touch existing records. Even an I/O error
// therefore does not poison the log.
func (l *Log) wrapNonFatal(op string, err error) error {
	if fatal, typed := classifyWriteError(op, err); !fatal {
		return typed
	}
	return l.wrapError(op, err)
}

func (l *Log) wrapError(op string, err error) error {
	return fmt.Errorf("wal: %s in %s: %w", op, l.cfg.Dir, err)
}
