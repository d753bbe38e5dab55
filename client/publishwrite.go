package client

import "time"

const (
	// directBytes is the largest record that Publish writes itself. Its frame fits one packet.
	directBytes = 1000
	// directGap is the pause after a write that makes the next record a lone one. Closer records are batched.
	directGap = 200 * time.Microsecond
)

// outgoing is the content of one write. The publisher's lock guards everything in this file.
type outgoing struct {
	frames   []byte
	from, to uint64 // the batches have IDs in [from, to)
	lone     bool   // it has a single record
}

// takeOutgoing appends the batches that are due to buf, and counts them as sent.
func (q *publishQueue) takeOutgoing(buf []byte, now time.Time) outgoing {
	out := outgoing{from: q.base + uint64(q.next)}
	out.frames = q.take(buf, now)
	out.to = q.base + uint64(q.next)
	if b := q.find(out.from); b != nil {
		out.lone = out.to == out.from+1 && b.count == 1
	}
	return out
}

// wrote records a successful write, which completes the batches of an unacknowledged publisher.
func (q *publishQueue) wrote(out outgoing) {
	if q.loneAt = (time.Time{}); out.lone {
		q.loneAt = time.Now()
	}
	if !q.p.cfg.Unacked {
		return
	}
	q.failures = 0
	for id := out.from; id < out.to; id++ {
		if b := q.find(id); b != nil {
			q.finish(b, nil)
		}
	}
}

// writeDirect sends a new batch on the caller's goroutine, without blocking, and reports whether it did. It does so only for
// a publisher that sends one record at a time, where waking the writer would be a large part of the latency.
func (q *publishQueue) writeDirect(b *batch) bool {
	if q.loneAt.IsZero() || len(q.batches) > 1 || q.stream == nil || !q.parked || !q.writing.IsZero() ||
		len(q.declined.frames) > 0 || b.size > directBytes || b.created.Sub(q.loneAt) < directGap {
		return false
	}
	out := q.takeOutgoing(nil, b.created)
	if len(out.frames) == 0 {
		return false
	}
	if q.stream.s.TryWriteAll(out.frames) != nil {
		q.declined = out
		return false
	}
	q.wrote(out)
	return true
}
