package compaction

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// ErrPaused is the result of a pass that Pause prevented or interrupted.
var ErrPaused = errors.New("compaction is paused")

// StallAfter is the time without progress after which a shard counts as stalled.
const StallAfter = time.Minute

// Status is the progress of compaction on one broker's copy of a shard.
type Status struct {
	// Before and TombstonesBefore are the replicated offsets; see shardstate.Compaction.
	Before, TombstonesBefore uint64
	// Cleaned and Purged are the offsets below which this copy has removed superseded records and tombstones.
	// They are the log's Cleaned and Swept marks. Programs can reach these fields through stream.Shard.
	Cleaned, Purged uint64
	// DirtyBytes is the size of the records from Cleaned on.
	DirtyBytes int64
	// CountedBytes is the size that counts toward a size limit.
	CountedBytes int64
	Running      bool
	// Paused is the reason that the cleaner skips the shard or a part of it, or "".
	Paused string
	// Stalled is set if attempts have failed or a pass has hung for StallAfter. Error is that of the last attempt, or "".
	Stalled bool
	Error   string
	// LastPass, Passes and RemovedBytes cover the time since the shard was opened.
	LastPass     time.Time
	Passes       uint64
	RemovedBytes int64
}

// Control lets a shard's owner exclude the cleaner, and holds the cleaner's status. The zero value is ready to use.
type Control struct {
	status      atomic.Pointer[Status]
	progressAt  atomic.Pointer[time.Time] // nil unless a pass is running
	copiedAt    atomic.Pointer[time.Time]
	kafkaLosses atomic.Pointer[map[string]uint64]

	mu     sync.Mutex
	pauses int
	stop   func() // interrupts the last call of Run and waits for it; nil if there was none
}

// Status returns the argument of the last SetStatus, updated for a running pass.
func (c *Control) Status() (s Status) {
	if stored := c.status.Load(); stored != nil {
		s = *stored
	}
	if at := c.progressAt.Load(); at != nil {
		s.Running, s.Paused, s.Stalled = true, "", s.Stalled || time.Since(*at) >= StallAfter
	}
	return s
}

// NoteProgress records that the running pass does not hang.
func (c *Control) NoteProgress() { c.progressAt.Store(new(time.Now())) }

// copyIdleTime is the time after its last page at which a copy counts as finished.
const copyIdleTime = 10 * time.Second

// NoteCopy records that another replica or a backup has fetched a page of the log.
func (c *Control) NoteCopy() { c.copiedAt.Store(new(time.Now())) }

// IsBeingCopied reports whether NoteCopy was called recently.
func (c *Control) IsBeingCopied() bool {
	at := c.copiedAt.Load()
	return at != nil && time.Since(*at) < copyIdleTime
}

// SetStatus replaces the status.
func (c *Control) SetStatus(s Status) {
	if s != c.Status() {
		c.status.Store(new(s))
	}
}

// KafkaLosses returns, for each Kafka group, the number of records that this copy has removed ahead of the group's
// committed offset since the shard was opened. The caller must not modify the result.
func (c *Control) KafkaLosses() map[string]uint64 {
	if lost := c.kafkaLosses.Load(); lost != nil {
		return *lost
	}
	return nil
}

// SetKafkaLosses replaces the result of KafkaLosses.
func (c *Control) SetKafkaLosses(lost map[string]uint64) { c.kafkaLosses.Store(&lost) }

// Run calls pass, unless the shard is paused. Pause cancels its context. Calls must not overlap.
func (c *Control) Run(ctx context.Context, pass func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	done := make(chan struct{})
	defer close(done)
	c.mu.Lock()
	paused := c.pauses > 0
	c.stop = func() {
		cancel(ErrPaused)
		<-done
	}
	c.mu.Unlock()
	if paused {
		return ErrPaused
	}
	c.NoteProgress()
	defer c.progressAt.Store(nil)
	err := pass(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// Pause interrupts a running pass and waits until it has returned. No pass starts until each Pause has had its Resume.
func (c *Control) Pause() {
	c.mu.Lock()
	c.pauses++
	stop := c.stop
	c.mu.Unlock()
	if stop != nil {
		stop()
	}
}

// Resume undoes one Pause.
func (c *Control) Resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pauses--
}
