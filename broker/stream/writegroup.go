package stream

import (
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/shardstate"
)

// writeGroup is the unit of group commit: the publishes of one log append, encoded as
// frames.
type writeGroup struct {
	users     atomic.Int32 // the sequencer while it appends, and who answers; the last one releases
	publishes []*Publish
	echoes    []*Publish // re-sent batches, answered with the first one's commit
	frames    []staged
	end       uint64
	appended  time.Time         // when it was passed to the log; zero for an import
	batch     *shardstate.Batch // of the commands in the write group, if any
	records   []seglog.Record
	buf       []byte        // of frames that do not go into the ring
	meta      wire.Metadata // scratch of joinMetadata
}

// staged is how far a chunk goes once the write group is committed.
type staged struct {
	c       *chunk
	upTo    int
	entries int
}

var writeGroups sync.Pool

// keptWriteGroup bounds the memory that a write group keeps for frames.
const keptWriteGroup = 1 << 20

func newWriteGroup() *writeGroup {
	c, ok := writeGroups.Get().(*writeGroup)
	if !ok {
		c = new(writeGroup)
	}
	c.users.Store(1)
	return c
}

// room gives n writable bytes that stay until the write group is released.
func (c *writeGroup) room(n int) []byte {
	if len(c.buf)+n > cap(c.buf) {
		c.buf = make([]byte, 0, max(n, min(2*cap(c.buf), keptWriteGroup), 16<<10)) // frames before stay where they are
	}
	at := len(c.buf)
	c.buf = c.buf[:at+n]
	return c.buf[at : at : at+n]
}

// release is called by each user of a write group; the last one gives it back.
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

// fail answers every publish of a write group with an error, and is done with it.
func (c *writeGroup) fail(err error) {
	for _, p := range c.publishes {
		p.Done(Result{Err: err})
	}
	for _, p := range c.echoes {
		p.Done(Result{Err: err})
	}
	c.release()
}
