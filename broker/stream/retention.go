package stream

import (
	"cmp"
	"errors"
	"sync"
	"time"

	"felix.dev/felix/broker/seglog"
)

// A shard checks retention when its oldest record is due to expire, within these limits.
// The upper one bounds the delay that a step of the wall clock can cause.
const (
	minRetentionWait = 5 * time.Second
	maxRetentionWait = time.Minute
)

// retention schedules the retention checks of an unreplicated shard.
type retention struct {
	mu      sync.Mutex // held during a check, so that Close waits for it
	log     *seglog.Log
	failed  func(error)
	failing bool
	timer   *time.Timer
	stopped bool
}

// Retain sets the limits of an unreplicated shard and enforces them until Close. log is the
// shard's own log. Oldest reflects the limits when Retain returns, and space is freed in the
// background. failed receives the first error of each run of failed checks.
func (s *Shard) Retain(log *seglog.Log, limits seglog.Retention, failed func(error)) {
	r := &s.retention
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return
	}
	r.log, r.failed = log, failed
	log.SetRetention(limits)
	capacity := int64(0)
	if limits.KeepAll {
		capacity = limits.MaxBytes
	}
	s.maxBytes.Store(capacity)
	if limits == (seglog.Retention{}) {
		return
	}
	_, _, _ = log.AdvanceOldest(s.Mark()) // the check repeats it and reports errors
	if r.timer == nil {
		r.timer = time.AfterFunc(0, s.checkRetention)
	} else {
		r.timer.Reset(0)
	}
}

func (s *Shard) checkRetention() {
	r := &s.retention
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return
	}
	wait, again, err := r.log.AdvanceOldest(s.Mark())
	if err != nil && !again { // closed or corrupt
		return
	}
	s.appendMu.Lock()
	rollErr := r.log.RollTrimmed()
	s.appendMu.Unlock()
	_, trimErr := r.log.Trim()
	s.ExpireTail(r.log.Expired())
	if err = cmp.Or(err, rollErr, trimErr); err != nil {
		wait, again = 0, true
		if !r.failing && !errors.Is(err, seglog.ErrClosed) {
			r.failed(err)
		}
	}
	r.failing = err != nil
	if again {
		r.timer.Reset(min(max(wait, minRetentionWait), maxRetentionWait))
	}
}

func (r *retention) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	if r.timer != nil {
		r.timer.Stop()
	}
}

// ExpireTail stops the tail ring from serving records below offset and releases their
// chunks. Subscriptions that still need them end with EndTooOld. It is for the age limit
// only: the ring may outlast the log's size limit. Calls must not overlap.
func (s *Shard) ExpireTail(offset uint64) {
	if offset = min(offset, s.Oldest(), s.Mark()); offset > s.expired.Load() {
		s.expired.Store(offset)
		s.tail.evictBefore(offset)
	}
}
