package seglog

import (
	"sync"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/iolock"
)

// prefillState coordinates the appender with the maintainer, which preallocates the active segment. The
// maintainer writes zeros only beyond the bytes that the appender has reserved. An appender that catches up
// waits for the write of one chunk, never for a sync.
type prefillState struct {
	mu           iolock.Mutex
	chunkDone    *sync.Cond // uses mu; nil until the first beginChunk
	reserved     int64      // end of the bytes that the appender has written or is about to write
	filled       int64      // file size; all earlier bytes are zeros or records
	writingChunk bool       // the maintainer is writing a chunk that starts at chunkStart
	chunkStart   int64
}

// reserve reserves the bytes below the end position for the appender. It waits if zeros are being written there.
func (p *prefillState) reserve(end int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.writingChunk && end > p.chunkStart {
		p.chunkDone.Wait()
	}
	p.reserved = end
	p.filled = max(p.filled, end)
}

// truncate truncates the file at pos once no chunk is being written. Only the appender calls it.
func (p *prefillState) truncate(f vfs.File, pos int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.writingChunk {
		p.chunkDone.Wait()
	}
	if err := f.Truncate(pos); err != nil {
		return err
	}
	p.reserved, p.filled = pos, pos
	return nil
}

// beginChunk returns the next range below limit to fill with zeros. If ok, the caller must call finishChunk.
func (p *prefillState) beginChunk(limit, chunk int64) (from, to int64, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.chunkDone == nil {
		p.chunkDone = sync.NewCond(&p.mu)
	}
	from = max(p.filled, p.reserved)
	to = min(from+chunk, limit)
	if to <= from {
		return 0, 0, false
	}
	p.writingChunk, p.chunkStart = true, from
	return from, to, true
}

// finishChunk ends the chunk that beginChunk started. Its argument is the end of the written zeros, or 0 on failure.
func (p *prefillState) finishChunk(to int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.writingChunk = false
	p.filled = max(p.filled, to)
	p.chunkDone.Broadcast()
}

// bytesAhead returns the number of preallocated bytes beyond the appender's reservation.
func (p *prefillState) bytesAhead() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.filled - p.reserved
}
