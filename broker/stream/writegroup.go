package stream

import (
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/shardstate"
)

// writeGroup is the unit of group commit: the publishes of one log append, encoded as frames.
type writeGroup struct {
	users     atomic.Int32 // held by the sequencer during the append, and by the goroutine that completes the group
	publishes []*Publish
	echoes    []*Publish // retried batches, acknowledged when this group commits
	frames    []staged
	end       uint64
	appended  time.Time         // when it was passed to the log; zero for an import
	batch     *shardstate.Batch // state changes of the group's commands, if any
	records   []seglog.Record
	buf       []byte        // backs the frames that bypass the ring
	meta      wire.Metadata // scratch space of joinMetadata
}

// stagedRange is the part of a chunk that becomes visible when a write group commits.
type staged struct {
	c       *chunk
	upTo    int
	entries int
}

var writeGroups sync.Pool

// maxPooledFrameBytes limits the frame buffer that a pooled write group retains.
const keptWriteGroup = 1 << 20

func newWriteGroup() *writeGroup {
	c, ok := writeGroups.Get().(*writeGroup)
	if !ok {
		c = new(writeGroup)
	}
	c.users.Store(1)
	return c
}

// alloc returns n writable bytes that are valid until the write group is released.
func (c *writeGroup) room(n int) []byte {
	if len(c.buf)+n > cap(c.buf) {
		c.buf = make([]byte, 0, max(n, min(2*cap(c.buf), keptWriteGroup), 16<<10)) // earlier frames still reference the old buffer
	}
	at := len(c.buf)
	c.buf = c.buf[:at+n]
	return c.buf[at : at : at+n]
}

// release drops a reference. The last call returns the write group to the pool.
func (c *writeGroup) release() {
	if c.users.Add(-1) > 0 {
		return
	}
	c.batch, c.appended = nil, time.Time{}
	clear(c.publishes)
	clear(c.echoes)
	clear(c.frames)
	clear(c.records)
	c.publishes, c.echoes, c.frames, c.records = c.publishes[:0], c.echoes[:0], c.frames[:0], c.records[:0]
	if c.buf = c.buf[:0]; cap(c.buf) > keptWriteGroup {
		c.buf = nil
	}
	writeGroups.Put(c)
}

// fail completes every publish of the write group with err, and releases the group.
func (c *writeGroup) fail(err error) {
	for _, p := range c.publishes {
		p.Done(Result{Err: err})
	}
	for _, p := range c.echoes {
		p.Done(Result{Err: err})
	}
	c.release()
}
