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
func (s *Shard) room(c *writeGroup, maxBytes int64) int64 {
	if maxBytes == 0 {
		return math.MaxInt64
	}
	wanted := int64(0)
	for _, p := range c.publishes {
		wanted += p.Room()
	}
	left := maxBytes - s.kept()
	if left < wanted && s.cfg.Expire != nil {
		s.cfg.Expire()
		left = maxBytes - s.kept()
	}
	return left
}

// kept is what the shard holds, in flight or committed.
func (s *Shard) kept() int64 {
	if s.log == nil {
		return int64(s.staging.at.bytes - s.tail.removed.Load())
	}
	return s.log.Stats().Bytes
}
