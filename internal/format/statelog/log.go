package statelog

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/iolock"
	"felix.dev/felix/internal/format/shardstate"
)

// Log is the write-ahead log of a Durable shard's state. An entry contains the changes of a batch
// of commands and the records that they append, so one flush commits both.
type Log struct {
	cfg Config

	mu                 iolock.Mutex // serializes Commit, Settle and Close
	log                *seglog.Log
	bytesSinceSnapshot int64 // bytes logged since the last snapshot began
	failure            error // permanent error; once set, all later commits return it
	needsSettle        atomic.Bool

	flushed            chan struct{} // receives a value after each flush of the state log; capacity 1
	snapshotInProgress atomic.Bool
	tasks              sync.WaitGroup
}

// ErrInDoubt reports a failed commit that could not be cancelled. The commit still takes effect if the broker restarts
// before Settle succeeds.
var ErrInDoubt = errors.New("statelog: a failed write could not be cancelled")

// Commit durably stores the changes that produced state, and then appends records to the shard's log. It first syncs
// the shard's log up to mark, the committed mark. There must be at least one change. If there are records, no other
// append may be in flight. An error other than ErrInDoubt or seglog.ErrPoisoned means that the commit had no effect.
func (l *Log) Commit(state *shardstate.State, changes []shardstate.Change, records []seglog.Record, mark uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.prepareCommit(mark); err != nil {
		return err
	}
	plain, err := expanded(records)
	if err != nil {
		return err
	}
	if err := l.write(&entry{state.Revision(), changes, plain}); err != nil {
		return err
	}
	if len(records) > 0 {
		if err := l.cfg.Records.AppendLogged(records); err != nil {
			l.recordIfPoisoned(err)
			l.needsSettle.Store(true)
			if cancelErr := l.settle(); cancelErr != nil {
				return errors.Join(ErrInDoubt, err, cancelErr)
			}
			return err
		}
	}
	if l.bytesSinceSnapshot >= max(l.cfg.SegmentBytes, state.Size()) && !l.snapshotInProgress.Swap(true) {
		l.bytesSinceSnapshot = 0
		next := l.log.Next()
		l.tasks.Go(func() {
			defer l.snapshotInProgress.Store(false)
			err := l.compact(state, next)
			l.cfg.Background.Report(background.StateCheckpoint, l.cfg.Shard, err)
			if err != nil {
				l.cfg.Log.Warn("failed to snapshot the shard's state; retrying after further writes", "dir", l.cfg.Shard, "err", err)
			}
		})
	}
	return nil
}

func (l *Log) prepareCommit(mark uint64) error {
	if err := errors.Join(l.settle(), l.cfg.Records.Err()); err != nil {
		return err
	}
	if err := l.ensureCreated(); err != nil {
		return err
	}
	// Sync the records below mark first. With fsync Interval, a power failure could otherwise leave state that refers
	// to lost records.
	if l.cfg.Records.Durable() < mark {
		return l.cfg.Records.Sync()
	}
	return nil
}

var entryBuffers = sync.Pool{New: func() any { return new([]byte) }}

// write appends an entry and waits until it is durable.
func (l *Log) write(e *entry) error {
	buf := entryBuffers.Get().(*[]byte) //nolint:errcheck // the pool holds nothing else
	*buf = e.append((*buf)[:0])
	before := l.log.Stats().AppendedBytes
	err := l.log.Append(splitFragments(*buf, l.log.Next()))
	if cap(*buf) <= fragmentBytes {
		entryBuffers.Put(buf)
	}
	for err == nil && l.log.Durable() < l.log.Next() {
		<-l.flushed
		err = l.log.Err()
	}
	l.bytesSinceSnapshot += l.log.Stats().AppendedBytes - before
	l.recordIfPoisoned(err)
	return err
}

func (l *Log) recordIfPoisoned(err error) {
	if errors.Is(err, seglog.ErrPoisoned) {
		l.failure = err
		l.needsSettle.Store(true)
	}
}

// Settle writes the pending cancellation of a failed commit, if there is one. It must succeed before new records are
// appended to the shard's log, because the new records reuse the failed commit's offsets.
func (l *Log) Settle() error {
	if !l.needsSettle.Load() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.settle()
}

func (l *Log) settle() error {
	if l.failure != nil || !l.needsSettle.Load() {
		return l.failure
	}
	// An entry without changes cancels the previous entry during replay.
	if err := l.write(&entry{}); err != nil {
		return fmt.Errorf("statelog: cancel a failed write: %w", err)
	}
	l.needsSettle.Store(false)
	return nil
}

// compact stores a snapshot of state, and removes the state log's records below the given offset.
func (l *Log) compact(state *shardstate.State, next uint64) error {
	if l.cfg.Pinner != nil {
		defer l.cfg.Pinner.PinState(state)()
	}
	if err := l.cfg.Records.Sync(); err != nil { // the state log may have the only durable copy of some records
		return err
	}
	if err := l.cfg.Save(shardstate.Snapshot{State: state, Position: encodePosition(next)}); err != nil {
		return err
	}
	l.log.DiscardBefore(next)
	_, err := l.log.Trim()
	return err
}

// Close waits for a snapshot in progress and closes the log. Close the shard's log afterwards.
func (l *Log) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tasks.Wait()
	l.failure = seglog.ErrClosed
	if l.log == nil {
		return nil
	}
	return l.log.Close()
}
