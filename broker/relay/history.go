package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// askAbove is the largest frame that a reader takes without being asked.
const askAbove = 256 << 10

// held is an upstream subscription of one reader.
type held struct {
	slots  *historySlots
	slot   *historySlot
	sub    *client.Subscription
	next   uint64 // where what it gives begins
	frames []client.Frame
	since  time.Time
}

func (h *held) close() { h.slots.end(h.slot) }

// Oldest implements stream.History. What is kept upstream is for upstream to say, when a
// reader begins.
func (k *shard) Oldest() uint64 { return 0 }

// Close implements stream.History.
func (k *shard) Close() error { return nil }

// Reader implements stream.History.
func (k *shard) Reader(from uint64) stream.Reader {
	return &reader{shard: k, next: from, ctx: k.stream.relay.life}
}

// reader reads what is older than the ring, for one reader.
type reader struct {
	shard *shard
	ctx   context.Context // of the reader who waits
	next  uint64
	h     *held // nil: between reads
}

var _ stream.Held = (*reader)(nil)

// Bind implements stream.Held.
func (r *reader) Bind(ctx context.Context) { r.ctx = ctx }

// Release implements stream.Held.
func (r *reader) Release() {
	if r.h != nil {
		r.h.close()
		r.h = nil
	}
}

// Seek implements stream.Reader.
func (r *reader) Seek(offset uint64) { r.next = offset }

// Read implements stream.Reader. It waits for upstream.
func (r *reader) Read(limit uint64, maxBytes int, buf []byte) (seglog.Page, error) {
	if err := r.open(); err != nil {
		return seglog.Page{}, r.failed(err)
	}
	h := r.h
	defer h.slots.rest(h.slot)
	if len(h.frames) == 0 {
		frames, err := h.sub.NextFrames(r.ctx)
		if err == io.EOF { //nolint:errorlint // deleted, and this was all; a wrapped one is a lost connection
			h.next = limit
			return seglog.Page{Next: limit}, nil
		}
		if err != nil {
			r.Release()
			return seglog.Page{}, r.failed(err)
		}
		h.frames = frames
	}
	return h.page(limit, maxBytes, buf)
}

// open makes sure that there is a subscription that goes on at the right place.
func (r *reader) open() error {
	if r.h != nil && r.h.next != r.next {
		r.Release()
	}
	if r.h == nil {
		r.h = r.shard.unpark(r.next)
	}
	if r.h != nil && r.h.slots.read(r.h.slot) {
		return nil
	}
	var err error
	r.h, err = r.shard.openHistory(r.ctx, client.At(r.next))
	return err
}

// failed is what a reader is told: that what he needs is gone, or that it cannot be read
// here any more, upon which he resumes and hears why. It is no damage.
func (r *reader) failed(err error) error {
	if c, ok := errors.AsType[*client.CursorError](err); ok && c.Reason == wire.CursorTooOld {
		return &seglog.TooOldError{Requested: c.Requested, Oldest: c.Available}
	}
	return fmt.Errorf("relay: read upstream history: %w: %w", seglog.ErrClosed, err)
}

// errHole is a history with records missing: the reader is sent back to ask for himself.
var errHole = fmt.Errorf("relay: upstream skipped records: %w", seglog.ErrClosed)

// page takes frames below limit.
func (h *held) page(limit uint64, maxBytes int, buf []byte) (seglog.Page, error) {
	out := seglog.Page{Frames: buf[:0], Next: h.next}
	for len(h.frames) > 0 {
		f := &h.frames[0]
		if f.Gap > 0 {
			return seglog.Page{}, errHole
		}
		if f.Base >= limit {
			if out.Records == 0 {
				h.next, out.Next = limit, limit // what lies between is hidden
			}
			break
		}
		records, rest := split(f.Records, limit-f.Base)
		micros, onlyTime := records.Meta.OnlyTime()
		if onlyTime {
			records.Meta = nil
		}
		size := wire.OffsetFrameOverhead + records.Size()
		if out.Records == 0 {
			if size > max(maxBytes, askAbove) {
				h.next = f.Base
				return seglog.Page{Next: f.Base, Need: size}, nil
			}
			out.First = f.Base
		} else if len(out.Frames)+size > maxBytes || f.Base != out.Next {
			break
		}
		out.Frames = wire.AppendOffsetFrame(out.Frames, f.Base, records)
		out.Times = out.Times.Set(f.Base, micros)
		out.Records++
		out.Next = f.Base + uint64(records.Count)
		h.next = out.Next
		if rest.Count > 0 {
			*f = client.Frame{Base: out.Next, Records: rest}
			break
		}
		h.frames = h.frames[1:]
	}
	return out, nil
}

// split cuts the first n records off.
func split(r wire.Records, n uint64) (first, rest wire.Records) {
	if uint64(r.Count) <= n {
		return r, wire.Records{}
	}
	return r.Slice(0, uint32(n)), r.Slice(uint32(n), r.Count)
}
