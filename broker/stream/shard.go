package stream

import (
	"sync"
	"sync/atomic"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/iolock"
)

// Shard is one ordered log of a stream and everyone who reads it. All methods may
// be called from any goroutine.
type Shard struct {
	cfg Config
	// writer and store depend on the kind of shard and are constant once it is open.
	writer writer
	store  store

	mark    atomic.Uint64              // committed: readers stop here
	failed  atomic.Pointer[Error]      // the log is poisoned
	damaged atomic.Pointer[corruption] // the last place where the log could not be read
	tail    *tail
	shapes  shapeCaches

	queue queue
	state committedState
	fence commitFence

	retention retention
	maxBytes  atomic.Int64  // Config.MaxBytes, until Retain or Reconfigure changes it
	compress  atomic.Bool   // the current Config.Compress
	expired   atomic.Uint64 // records below it are not delivered, even from the tail ring

	watchers watchers
	blockers blockers
	blocked  atomic.Uint64 // publishes refused because a reader blocked them
	dropped  atomic.Uint64 // records that readers were not sent, those of before included

	subs struct {
		mu    sync.Mutex
		byID  map[uint64]*Subscription
		queue Queue     // the current Config.Queue
		end   EndReason // non-zero: no new ones
		// leads says that a replica takes new ones.
		leads bool
	}

	closing chan struct{}
	once    iolock.Once
	tasks   sync.WaitGroup
}

// Open makes a shard over the log that openLog opens with the shard's hooks; a nil
// openLog makes a memory shard.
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
	s := &Shard{cfg: cfg, closing: make(chan struct{}), tail: &tail{limit: cfg.TailBytes}}
	s.maxBytes.Store(cfg.MaxBytes)
	s.compress.Store(cfg.Compress)
	s.queue.idle.L = &s.queue.mu
	s.blockers.moved = make(chan struct{}, 1)
	s.subs.queue = cfg.Queue
	return s
}

// Publish queues a batch. It never waits for a subscriber or a commit, and the caller's admission
// control limits the size of the queue. p.Done is called exactly once.
func (s *Shard) Publish(p *Publish) { s.writer.publish(p) }

// StartGeneration appends a generation-start record: it takes one offset, is never
// delivered, and shows as skipped_before. done is called like Publish.Done.
func (s *Shard) StartGeneration(body []byte, done func(Result)) {
	s.Publish(&Publish{hidden: true, Records: wire.Records{Count: 1, Bytes: body}, Done: done})
}

// refusing says why nothing may be appended, or nil.
func (s *Shard) refusing() error {
	if e := s.failed.Load(); e != nil {
		return &Error{Code: wire.CodeStorage, Retry: wire.RetryAfter, RetryAfter: diskRetry, Message: "the log failed and must be reopened; nothing was written", Err: e.Err}
	}
	return nil
}

// Mark is the committed mark: the offset after the last readable record.
func (s *Shard) Mark() uint64 { return s.mark.Load() }

// Written is the offset after the last record that was written, committed or not: what
// lies below may have been or may yet be told to a publisher.
func (s *Shard) Written() uint64 { return s.store.written() }

// Oldest is the first offset that can still be read.
func (s *Shard) Oldest() uint64 { return s.store.oldest() }

// ShardInfo is a shard at a glance.
type ShardInfo struct {
	Oldest, Mark        uint64
	LogBytes, TailBytes int64
	Subscriptions       int
	Blocked             uint64 // publishes refused because a subscriber blocked them
	Dropped             uint64 // records that subscriptions were not sent, since it was opened
	Err                 error  // the log is poisoned
}

// Info describes the shard.
func (s *Shard) Info() ShardInfo {
	i := ShardInfo{Oldest: s.Oldest(), Mark: s.Mark(), TailBytes: s.RingBytes(), Blocked: s.blocked.Load(), Dropped: s.dropped.Load()}
	i.LogBytes = s.store.logStats().Bytes
	s.subs.mu.Lock()
	i.Subscriptions = len(s.subs.byID)
	s.subs.mu.Unlock()
	if e := s.failed.Load(); e != nil {
		i.Err = e
	}
	return i
}
