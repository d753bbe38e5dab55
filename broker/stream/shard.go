package stream

import (
	"sync"
	"sync/atomic"

	"felix.dev/felix/broker/internal/base/changes"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/iolock"
)

// Shard is one ordered log of a stream, with its subscriptions. Its methods are safe for concurrent use unless noted.
type Shard struct {
	cfg Config
	// writer and store depend on the kind of shard and are constant once it is open.
	writer  writer
	store   store
	changes *changes.Source[Name] // nil without Config.Changes

	mark           atomic.Uint64              // the committed mark
	failure        atomic.Pointer[Error]      // set once the log is poisoned
	lastCorruption atomic.Pointer[corruption] // the latest corruption that a read found
	bounds         atomic.Pointer[Bounds]     // the latest bounds that were read from the history
	markAfterEvent atomic.Uint64              // a committed mark that is known to follow an event directly, or 0
	tail           *tail
	shapes         shapeCaches
	keys           dispatcher
	views          viewSet
	values         recentValues

	queue queue
	state committedState
	fence commitFence

	assumedSeal atomic.Uint32                 // see AssumeSealed
	fedSeal     atomic.Pointer[finishedEpoch] // see FeedSeal

	producerExpiry producerExpiry
	cleaning       cleaning
	times          timeIndex

	idExpiry      idExpiry
	retention     retention
	maxBytes      atomic.Int64  // size at which publishes are rejected, or 0; see Config.MaxBytes and Retain
	compress      atomic.Bool   // the current Config.Compress
	compressLog   atomic.Bool   // the current Config.CompressStorage
	expiredBefore atomic.Uint64 // offset below which records have expired and are not delivered, even from the ring

	watchers         watchers
	blockers         blockers
	blockedPublishes atomic.Uint64 // publishes rejected because a subscriber blocked them
	keylessRecords   atomic.Uint64 // records committed without a key
	bypassedBytes    atomic.Uint64 // expanded size of the batches that stageBypassingRing staged
	droppedRecords   atomic.Uint64 // records dropped for all subscriptions, including ended ones

	subs struct {
		mu    sync.Mutex
		byID  map[uint64]*Subscription
		total *atomic.Int64 // Replicated.Subscriptions, or nil
		queue Queue         // the current Config.Queue
		end   EndReason     // why the subscriptions were ended; once set, new ones are rejected
		// leading is false while a replica or fed shard rejects new subscriptions because it is not the leader.
		leading bool
		// endedBytes is the total that was delivered to subscriptions that are no longer in byID.
		endedBytes uint64
	}
	polledBytes atomic.Uint64 // the total of CountDelivered on a leader
	// followerBytes is the total of CountDelivered on a follower, and of the ended subscriptions of a Following.
	followerBytes atomic.Uint64

	closing   chan struct{}
	closeOnce iolock.Once
	tasks     sync.WaitGroup
}

// Open opens a durable shard on the log that openLog returns, or a memory shard if openLog is nil.
func Open(cfg Config, openLog func(Hooks) (Log, error)) (*Shard, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	if openLog == nil {
		return openMemory(cfg)
	}
	return openDurable(cfg, openLog)
}

func newShard(cfg Config) *Shard {
	s := &Shard{cfg: cfg, closing: make(chan struct{}), tail: &tail{limit: cfg.TailBytes, budget: cfg.Memory}}
	s.changes = cfg.Changes.NewSource(cfg.Name)
	s.tail.changes, s.shapes.changes = s.changes, s.changes
	s.shapes.budget, s.keys.shard = cfg.Memory, s
	s.maxBytes.Store(cfg.MaxBytes)
	s.compress.Store(cfg.Compress)
	s.SetStorageCompression(cfg.CompressStorage)
	s.SetTombstoneLifetime(cfg.TombstoneLifetime)
	s.queue.idle.L = &s.queue.mu
	s.blockers.progress = make(chan struct{}, 1)
	s.times.inUse = make(chan struct{}, 1)
	s.subs.queue = cfg.Queue
	return s
}

// Publish queues a batch without waiting for a subscriber or a commit. The caller must limit the queued bytes.
func (s *Shard) Publish(p *Publish) {
	if p.Records.Meta.HasIDs() {
		s.publishWithIDs(p)
		return
	}
	if p.HasProducer {
		if err := s.producerExpiry.admit(p); err != nil {
			p.Done(Result{Err: err})
			return
		}
	}
	s.writer.publish(p)
}

// StartGeneration appends a generation-start record. It takes one offset, which subscribers see only as a skipped
// offset. The done callback follows the rules of Publish.Done.
func (s *Shard) StartGeneration(body []byte, done func(Result)) {
	s.Publish(&Publish{isControl: true, Records: wire.Records{Count: 1, Bytes: body}, Done: done})
}

// writeError returns the error for new writes if the log is poisoned, and otherwise nil.
func (s *Shard) writeError() error {
	if e := s.failure.Load(); e != nil {
		return &Error{Code: wire.CodeStorage, Retry: wire.RetryAfter, RetryAfter: storageRetryAfter, Message: "the log failed and must be reopened; nothing was written", Err: e.Err}
	}
	return nil
}

// Mark returns the committed mark, which is the offset after the last readable record.
func (s *Shard) Mark() uint64 { return s.mark.Load() }

// setMark stores the committed mark of an open shard.
func (s *Shard) setMark(mark uint64) {
	s.mark.Store(mark)
	s.changes.Note()
}

// NoteChange makes the broker's periodic loops visit the shard. The shard reports its own changes. Its owner calls
// NoteChange after a change that the shard cannot see, such as the end of a repair.
func (s *Shard) NoteChange() { s.changes.Note() }

// Written returns the offset after the last written record. It exceeds Mark while writes are waiting to commit.
func (s *Shard) Written() uint64 { return s.store.writtenEnd() }

// Oldest returns the first readable offset.
func (s *Shard) Oldest() uint64 { return s.store.oldest() }

// ShardInfo summarizes a shard's state.
type ShardInfo struct {
	Oldest, Mark        uint64
	LogBytes, TailBytes int64
	Subscriptions       int
	Blocked             uint64 // publishes rejected because a subscriber blocked them
	Keyless             uint64 // records committed without a key while this broker served the shard
	Dropped             uint64 // records dropped for subscriptions since the shard was opened
	Err                 error  // set if the log is poisoned
	KeyIndexBytes       int64
	TailRecordBytes     int64 // TailBytes without free space and the encodings cached for subscribers
}

// Info returns a summary of the shard.
func (s *Shard) Info() ShardInfo {
	i := ShardInfo{Oldest: s.Oldest(), Mark: s.Mark(), TailBytes: s.RingBytes(), Blocked: s.blockedPublishes.Load(), Dropped: s.droppedRecords.Load()}
	i.Keyless, i.TailRecordBytes = s.keylessRecords.Load(), s.tail.filledBytes()
	stats := s.store.logStats()
	i.LogBytes, i.KeyIndexBytes = stats.Bytes, stats.KeyIndexBytes
	s.subs.mu.Lock()
	i.Subscriptions = len(s.subs.byID)
	s.subs.mu.Unlock()
	if e := s.failure.Load(); e != nil {
		i.Err = e
	}
	return i
}
