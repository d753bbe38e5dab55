package stream

import (
	"fmt"
	"math"
	"time"

	"felix.dev/felix/broker/wire"
)

// fullRetry is when a publish to a full shard may come again: room comes with age, or with
// somebody who makes it.
const fullRetry = 5 * time.Second

// Room is what a batch takes of a shard's MaxBytes, or little less.
func (p *Publish) Room() int64 { return int64(p.Records.Size() + wire.OffsetFrameOverhead) }

// NoRoom refuses a publish to a shard that has all the bytes that it may have.
func NoRoom(maxBytes int64) *Error {
	return &Error{
		Code: wire.CodeOverloaded, Retry: wire.RetryAfter, RetryAfter: fullRetry, Reason: ReasonStreamFull,
		Message: fmt.Sprintf("the shard is full: it reached its retention limit of %d bytes (RejectNew); "+
			"nothing was written; increase the retention size, set a retention time, or delete the stream", maxBytes),
	}
}

// room is how many bytes the write group at hand may add. What is too old is removed first, if
// there is not enough for all of it. The sequencer's.
func (w *sequencer) room(publishes []*Publish, maxBytes int64) int64 {
	if maxBytes == 0 {
		return math.MaxInt64
	}
	wanted := int64(0)
	for _, p := range publishes {
		wanted += p.Room()
	}
	left := maxBytes - w.store.usedBytes()
	if left < wanted && w.shard.cfg.Expire != nil {
		w.shard.cfg.Expire()
		left = maxBytes - w.store.usedBytes()
	}
	return left
}
