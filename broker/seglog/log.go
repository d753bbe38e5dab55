package seglog

import (
	"cmp"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/internal/base/timeindex"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/iolock"
)

const (
	filePerm = 0o640
	dirPerm  = 0o750
)

// Log is an open segmented log. One goroutine at a time may append. Other methods are safe for concurrent use.
//
// The lock order is appendMu, compactionState.running, maintainMu, syncMu, trimMu, timeIndexMu, listMu, segment.idxMu,
// segment.mu, prefillState.mu, mu (see docs/internals/locks.md). listMu and mu are never held across disk I/O.
// Cursors never take appendMu or trimMu.
type Log struct {
	cfg Config // the configuration passed to Open; later changes are in the limits, policy and segmentBytes fields
	fs  vfs.FS
	log *slog.Logger

	// appendMu serializes appends, rolls, Reset and Close, and guards the next two fields.
	appendMu      iolock.Mutex
	pendingRepair *repair // repair to complete before the next append; nil if there is none
	badTail       bool    // whether a failed append left bytes that the next append must first truncate

	// unsyncedName is the segment whose directory entry may not be durable, or nil if there is none.
	unsyncedName atomic.Pointer[segment]

	// active is the writer of the newest segment. It is nil until the first segment is created or the pending repair
	// succeeds, and stays nil if Open found corruption. It is stored under appendMu.
	active atomic.Pointer[writer]

	// corrupt is the corruption that Open found, if any, and makes appends fail. It is immutable after Open.
	corrupt *CorruptionError

	// segs lists all segments, oldest first. The slice is immutable and is replaced under listMu.
	segs         atomic.Pointer[[]*segment]
	listMu       sync.Mutex
	idleSegments []*segment // open segments without readers, least recently used first; guarded by listMu

	sealedSize atomic.Pointer[sealedBytes] // caches the size of the closed segments
	gaps       atomic.Pointer[Gaps]

	newestTime atomic.Int64 // latest append time of any record, in Unix microseconds

	next       atomic.Uint64 // first offset not written
	synced     atomic.Uint64 // first offset not known to be durable in the segments
	durable    atomic.Uint64 // first offset not known to be durable in the segments or journal; synced <= durable <= next
	syncTarget atomic.Uint64 // under FsyncAlways, the offset up to which the segment must be synced
	oldest     atomic.Uint64 // first retained offset
	// stateFrom is the base of the newest segment with an intact state snapshot. That segment and all later
	// ones are needed to rebuild the owner's state.
	stateFrom atomic.Uint64

	// mu guards the fields of this group. It is never held across I/O or a callback.
	mu             sync.Mutex
	syncDone       *sync.Cond    // broadcast when completedSync or the failure field changes
	requestedSync  uint64        // sequence number of the latest waitSync request
	completedSync  uint64        // sequence number of the latest request that a sync has covered
	failure        error         // wraps ErrPoisoned once set; never cleared
	prepared       *preparedFile // a zero-filled file for the next segment
	unfinalized    []*writer     // writers of closed segments that await finalizeClosed
	journaledSpans []offsetRange // ascending ranges that are durable in the journal but follow non-durable records
	resetCount     uint64        // number of calls of Reset
	closed         bool

	recentTimes timeindex.Recent // guarded by mu

	journalDone     func(from, next uint64, err error) // l.onJournalResult, bound once to avoid an allocation per append
	journalInFlight atomic.Int64                       // journaled appends whose result is pending
	wantsPrefill    atomic.Bool                        // whether appends are small and the last one waited for a segment sync
	meanAppendBytes int64                              // moving average of the appends that needed a segment sync; guarded by appendMu

	features  [featureCount]atomic.Bool
	loggedEnd atomic.Uint64 // offset after the last record passed to AppendLogged

	keys       keyIndex
	compaction compactionState

	flusher    worker
	maintainer worker
	stopping   chan struct{} // closed by Close, after the last append

	policy     atomic.Pointer[syncPolicy]
	flushState flushState // owned by the flusher

	preparedCount  uint64      // sequence number in the name of the last preparedFile; owned by the maintainer
	lastTrimError  string      // the last retention error; owned by the maintainer
	prefillRetryAt time.Time   // earliest next attempt to preallocate; owned by the maintainer
	ageTimer       *time.Timer // wakes the maintainer to apply the age limit; owned by the maintainer
	ageDue         atomic.Bool // set when ageTimer fires, and cleared by the maintainer

	maintainMu iolock.Mutex // held while segments are finalized or preallocated, which must end before they are replaced

	syncMu    iolock.Mutex // serializes Sync and Reset
	trimMu    iolock.Mutex // serializes retention
	unlinking *segment     // segment removed from segs whose file is not yet durably deleted; guarded by trimMu

	timeIndexMu  iolock.Mutex // held while the time index file is read, written or invalidated
	hasTimeIndex bool         // whether that file may describe the current records; guarded by timeIndexMu

	maxSegmentBytes atomic.Int64 // Config.SegmentBytes before MaxBytes reduced it
	segmentBytes    atomic.Int64 // the size at which segments roll

	limits        atomic.Pointer[Retention]
	ownerLimits   atomic.Pointer[Retention] // in FsyncManual mode, limits that the owner enforces and Trim ignores
	pin           atomic.Pointer[pin]
	expiredEnd    atomic.Uint64 // offset after the last record found to exceed the age limit
	lastEarlyRoll atomic.Int64  // when rollBefore last rolled, in Unix microseconds
	// ageLowered is set when the age limit is reduced, and cleared once the newly expired records are freed.
	ageLowered  atomic.Bool
	rollBlocked atomic.Bool // whether the last roll that retention attempted failed on a full disk
	head        headRecord  // cached first retained record, for age checks; guarded by trimMu

	// removedTime is the newest time when the log was last emptied, and storedTime its durable value. Guarded by trimMu.
	removedTime, storedTime int64

	removedRun  skippedRun                 // control records at the end of the deleted part of the log; guarded by trimMu
	lastSkipped atomic.Pointer[skippedRun] // the last result of Skips.Rewind

	syncs           atomic.Uint64
	syncNanos       atomic.Int64
	appendedBytes   atomic.Int64
	writtenBehind   int64 // appendedBytes when WriteBehind last started a sync; guarded by appendMu
	appends         atomic.Uint64
	trimmedSegments atomic.Uint64
	corruptReads    atomic.Uint64 // number of reads that ended in a CorruptionError
}

// Open opens the log in cfg.Dir, creating it if necessary. It repairs the effects of a crash and describes
// them in the Recovery.
//
// Open also succeeds for a log that is readable but not writable, and sets Recovery.ReadOnly to the cause. If the cause
// is a *CorruptionError, it is permanent. If the disk is full or read-only, the next Append retries the repair.
func Open(cfg Config) (*Log, Recovery, error) {
	if err := cfg.Validate(); err != nil {
		return nil, Recovery{}, err
	}
	maxSegmentBytes := cmp.Or(cfg.SegmentBytes, defaultSegmentBytes)
	cfg.setDefaults()
	l := &Log{
		cfg:        cfg,
		fs:         cfg.FS,
		log:        cfg.Log,
		flusher:    worker{signal: make(chan struct{}, 1)},
		maintainer: worker{signal: make(chan struct{}, 1)},
		stopping:   make(chan struct{}),
	}
	l.keys.indexer.signal = make(chan struct{}, 1)
	l.limits.Store(&Retention{MaxBytes: cfg.MaxBytes, MaxAge: cfg.MaxAge, KeepAll: cfg.KeepAll, Compacted: cfg.Compacted})
	l.policy.Store(&syncPolicy{cfg.Fsync, cfg.FsyncEvery})
	l.maxSegmentBytes.Store(maxSegmentBytes)
	l.segmentBytes.Store(cfg.SegmentBytes)
	l.syncDone = sync.NewCond(&l.mu)
	l.journalDone = l.onJournalResult
	l.segs.Store(new([]*segment))
	rec, err := l.recover()
	if err == nil {
		err = l.findGaps()
	}
	if err != nil {
		for _, s := range *l.segs.Load() {
			s.retire(false)
		}
		return nil, rec, err
	}
	l.flushState.committed = l.next.Load()
	l.findNewestTime()
	l.scheduleAgeCheck()
	l.flusher.enable(l.runFlusher)
	l.maintainer.enable(l.runMaintainer)
	l.startKeyIndexer()
	return l, rec, nil
}

// Next returns the offset of the next append.
func (l *Log) Next() uint64 { return l.next.Load() }

// Oldest returns the first retained offset. It equals Next if the log is empty.
func (l *Log) Oldest() uint64 { return l.oldest.Load() }

// Durable returns the first offset that is not known to be synced in its segment or in the journal.
func (l *Log) Durable() uint64 { return l.durable.Load() }

// Err returns the permanent error that makes Append fail, or nil if there is none. It does not report a full
// or read-only disk.
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed:
		return ErrClosed
	case l.corrupt != nil:
		return l.corrupt
	}
	return l.failure
}

// poison records the first failure that leaves the state on disk unknown.
func (l *Log) poison(err error) {
	l.mu.Lock()
	first := l.failure == nil
	if first {
		l.failure = err
		l.syncDone.Broadcast()
	}
	l.mu.Unlock()
	if first {
		l.log.Error("log poisoned: appends fail until it is reopened", "dir", l.cfg.Dir, "err", err)
	}
	l.flusher.wake() // the flusher reports the failure to the owner
}

func storeMax(counter *atomic.Uint64, v uint64) {
	for {
		old := counter.Load()
		if old >= v || counter.CompareAndSwap(old, v) {
			return
		}
	}
}

// Close syncs the log, waits for its goroutines and closes its files. It blocks for as long as a sync hangs. Reads in
// progress complete, and later reads return ErrClosed. An error means that the last appends may not be durable.
func (l *Log) Close() error {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return nil
	}
	l.closed = true
	l.mu.Unlock()

	l.stopCompaction(ErrClosed)
	close(l.stopping) // no further append can run, so finalFlush covers every record
	l.flusher.stop()
	l.finalFlush(&l.flushState)
	l.maintainer.stop()
	l.stopKeyIndexer()
	l.forgetTimeIndex()
	l.cfg.Background.Forget(l.cfg.Dir)
	if l.ageTimer != nil {
		l.ageTimer.Stop()
	}
	l.finalizeClosed()
	err := l.poisonErr()
	l.discardPrepared()
	if err == nil && l.corrupt == nil && l.pendingRepair == nil {
		l.writeMark()
	}
	l.trimMu.Lock() // a retention pass in progress may still use the segments
	defer l.trimMu.Unlock()
	for _, s := range *l.segs.Load() {
		s.retire(false)
	}
	if w := l.active.Load(); w != nil {
		w.close()
	}
	return err
}

// writeMark writes the durable mark if all records are synced. The mark only improves corruption detection in
// the next Open, so an error does not fail Close.
func (l *Log) writeMark() {
	next := l.next.Load()
	if l.synced.Load() != next || next == l.cfg.First {
		return
	}
	if readMark(l.fs, l.cfg.Dir, l.cfg.Incarnation) == next {
		return // the mark is current, because nothing was appended since the last Close
	}
	err := vfs.WriteFileAtomic(l.fs, filepath.Join(l.cfg.Dir, markName), appendMark(nil, next, l.cfg.Incarnation), filePerm)
	if err != nil {
		l.log.Warn("failed to write the clean-shutdown marker", "dir", l.cfg.Dir, "err", err)
	}
}

// Stats is a snapshot of a log's offsets and counters. The counters start at zero in Open.
type Stats struct {
	Oldest, Next, Durable uint64
	Segments              int
	Bytes                 int64 // size of the records and headers, excluding preallocated space
	Appends               uint64
	AppendedBytes         int64
	Syncs                 uint64 // number of segment syncs for appended records
	SyncTime              time.Duration
	TrimmedSegments       uint64
	DamagedReads          uint64
	Err                   error // the result of Log.Err
	Gaps                  *Gaps
	Skips                 Skips
	NewestMicros          int64 // latest append time of a record in Unix microseconds; 0 if there is none
	KeyIndexBytes         int64 // size of the entries of the key index, once it is loaded
	Compressed            bool  // whether the log has ever stored a compressed batch
	Compaction            CompactionMarks
	Overflowing           bool // whether uncompacted records have brought a Compacted log to twice its size limit
}

// Stats returns the log's statistics. The fields are not read atomically as a group.
func (l *Log) Stats() Stats {
	segs := *l.segs.Load()
	_, overflowing := l.compactionDemand()
	return Stats{
		Oldest: l.Oldest(), Next: l.Next(), Durable: l.Durable(),
		Segments:        len(segs),
		KeyIndexBytes:   l.keys.bytes(),
		Bytes:           l.size(),
		Appends:         l.appends.Load(),
		AppendedBytes:   l.appendedBytes.Load(),
		Syncs:           l.syncs.Load(),
		SyncTime:        time.Duration(l.syncNanos.Load()),
		TrimmedSegments: l.trimmedSegments.Load(),
		DamagedReads:    l.corruptReads.Load(),
		Err:             l.Err(),
		Gaps:            l.gaps.Load(), Skips: Skips{l},
		NewestMicros: l.newestTime.Load(), Compressed: l.Requires(featureCompressed),
		Compaction: l.CompactionMarks(), Overflowing: overflowing,
	}
}

// sealedBytes caches the total size of all but the last segment of one segment list.
type sealedBytes struct {
	segs  *[]*segment
	bytes int64
}

// size returns the total size of all segments. Every append compares the result with the size limit, so the size of the
// closed segments is cached.
func (l *Log) size() int64 {
	segs := l.segs.Load()
	if len(*segs) == 0 {
		return 0
	}
	last := (*segs)[len(*segs)-1].size()
	if known := l.sealedSize.Load(); known != nil && known.segs == segs {
		return known.bytes + last
	}
	sealed := &sealedBytes{segs: segs}
	for _, s := range (*segs)[:len(*segs)-1] {
		sealed.bytes += s.size()
	}
	l.sealedSize.Store(sealed)
	return sealed.bytes + last
}

func (l *Log) wrapError(op string, err error) error {
	return fmt.Errorf("seglog: %s in %s: %w", op, l.cfg.Dir, err)
}
