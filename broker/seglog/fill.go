package seglog

import (
	"sync"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/iolock"
)

// prefillState coordinates the appender with the maintainer, which preallocates the active segment. The
// maintainer writes zeros only beyond the bytes that the appender has reserved. An appender that catches up
// waits for the write of one chunk, never for a sync.
type fill struct {
	mu      iolock.Mutex
	done    *sync.Cond // uses mu; nil until the first beginChunk
	claimed int64      // end of the bytes that the appender has written or is about to write
	filled  int64      // file size; all earlier bytes are zeros or records
	busy    bool       // the maintainer is writing a chunk that starts at busyAt
	busyAt  int64
}

// reserve reserves the bytes below end for the appender.
func (z *fill) claim(end int64) {
	z.mu.Lock()
	defer z.mu.Unlock()
	for z.busy && end > z.busyAt {
		z.done.Wait()
	}
	z.claimed = end
	z.filled = max(z.filled, end)
}

// truncate truncates the file at pos once no chunk is being written. Only the appender calls it.
func (z *fill) truncate(f vfs.File, pos int64) error {
	z.mu.Lock()
	defer z.mu.Unlock()
	for z.busy {
		z.done.Wait()
	}
	if err := f.Truncate(pos); err != nil {
		return err
	}
	z.claimed, z.filled = pos, pos
	return nil
}

// beginChunk returns the next range below limit to fill with zeros. If ok, the caller must call finishChunk.
func (z *fill) begin(limit, chunk int64) (from, to int64, ok bool) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.done == nil {
		z.done = sync.NewCond(&z.mu)
	}
	from = max(z.filled, z.claimed)
	to = min(from+chunk, limit)
	if to <= from {
		return 0, 0, false
	}
	z.busy, z.busyAt = true, from
	return from, to, true
}

// finishChunk records that the chunk was written up to to, which is 0 if the write failed.
func (z *fill) finish(to int64) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.busy = false
	z.filled = max(z.filled, to)
	z.done.Broadcast()
}

// ahead returns the number of preallocated bytes beyond the appender's reservation.
func (z *fill) ahead() int64 {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.filled - z.claimed
}
