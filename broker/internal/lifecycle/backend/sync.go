package backend

import (
	"errors"
	"time"

	"felix.dev/felix/broker/seglog"
)

// stalledSync is the age from which SyncBelow no longer waits for a sync.
const stalledSync = 10 * time.Second

// sharedSync is a sync in progress. A shard has at most one. Its goroutine ends with the sync, for which the log's Close
// also waits.
type sharedSync struct {
	began time.Time
	done  chan struct{}
	err   error // set before done is closed
}

// SyncBelow makes the committed records below end durable, and reports whether they are. A failed or stalled disk is not
// an error, so that a backup can still rescue the records.
func (s *Shard) SyncBelow(end uint64) (synced bool, _ error) {
	for range 2 { // the first sync may have begun before the records were appended
		if !s.CommitsBeforeSync.Load() || s.Segments.Durable() >= end {
			break
		}
		sync := s.joinSync()
		select {
		case <-sync.done:
		case <-time.After(stalledSync - time.Since(sync.began)):
			return false, nil
		}
		if errors.Is(sync.err, seglog.ErrClosed) {
			return false, sync.err
		}
		if sync.err != nil {
			return false, nil //nolint:nilerr // the result reports the failure
		}
	}
	return true, nil
}

// joinSync returns the sync in progress, and starts one if there is none.
func (s *Shard) joinSync() *sharedSync {
	sync := &sharedSync{began: time.Now(), done: make(chan struct{})}
	for !s.syncing.CompareAndSwap(nil, sync) {
		if running := s.syncing.Load(); running != nil {
			return running
		}
	}
	go func() {
		defer close(sync.done)
		defer s.syncing.Store(nil)
		sync.err = s.Segments.Sync()
	}()
	return sync
}
