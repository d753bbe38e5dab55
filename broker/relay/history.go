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

// largeFrameBytes is the size up to which Read returns a page's first frame even if the frame exceeds maxBytes. For a
// larger frame, Read returns only the required size in Page.Need.
const largeFrameBytes = 256 << 10

// historySub is an upstream subscription that reads history for one subscriber.
type historySub struct {
	slots    *historySlots
	slot     *historySlot
	sub      *client.Subscription
	keys     wire.KeyFilter // the subscriber's filter, which sub lacks if upstream is too old
	next     uint64         // offset at which the next page starts
	frames   []client.Frame
	large    bool // whether the last frames from upstream included a large one
	parkedAt time.Time

	latestPerKey bool // whether sub delivers rounds
}

func (h *historySub) close() { h.slots.release(h.slot) }

// Oldest implements stream.History. It returns 0, because upstream validates the start offset in Prepare.
func (sh *shard) Oldest() uint64 { return 0 }

// Close implements stream.History.
func (sh *shard) Close() error { return nil }

// Reader implements stream.History.
func (sh *shard) Reader(from uint64) stream.Reader { return sh.MatchingReader(from, wire.KeyFilter{}) }

// MatchingReader implements stream.MatchingHistory.
func (sh *shard) MatchingReader(from uint64, keys wire.KeyFilter) stream.Reader {
	return &historyReader{shard: sh, keys: keys, next: from, ctx: sh.stream.relay.ctx}
}

// historyReader reads the records that precede the ring, for one subscriber.
type historyReader struct {
	shard   *shard
	keys    wire.KeyFilter
	ctx     context.Context // ends when the subscriber no longer needs the records
	next    uint64
	horizon wire.Horizon
	current *historySub // nil while the reader has no upstream subscription
}

var _ stream.Held = (*historyReader)(nil)

// Bind implements stream.Held.
func (r *historyReader) Bind(ctx context.Context) { r.ctx = ctx }

// SetHorizon implements stream.HorizonReader.
func (r *historyReader) SetHorizon(h wire.Horizon) { r.horizon = h }

// Release implements stream.Held.
func (r *historyReader) Release() {
	if r.current != nil {
		r.current.close()
		r.current = nil
	}
}

// Seek implements stream.Reader.
func (r *historyReader) Seek(offset uint64) { r.next = offset }

// Read implements stream.Reader. It waits for upstream.
func (r *historyReader) Read(limit uint64, maxBytes int, buf []byte) (seglog.Page, error) {
	if need := r.shard.fetchBytes(); need > maxBytes && (r.current == nil || len(r.current.frames) == 0) {
		return seglog.Page{Next: r.next, Need: need}, nil
	}
	if err := r.open(); err != nil {
		return seglog.Page{}, r.readError(err)
	}
	h := r.current
	defer h.slots.markIdle(h.slot)
	if len(h.frames) == 0 {
		frames, err := h.sub.NextFrames(r.ctx)
		if err == io.EOF { //nolint:errorlint // the stream was deleted; a wrapped EOF is a lost connection
			h.next = limit
			return seglog.Page{Next: limit}, nil
		}
		if err == nil && r.next < r.horizon.Offset() && r.horizon.Join(h.sub.Horizon()) < r.horizon {
			err = errHorizonLowered
		}
		if err != nil {
			r.Release()
			return seglog.Page{}, r.readError(err)
		}
		r.shard.noteOmittedFields(frames)
		h.frames, h.large = frames, r.shard.noteFrameSizes(frames)
	}
	page, err := h.nextPage(limit, maxBytes, buf)
	if h.large && r.shard.fetchBytes() > 0 {
		r.Release()
	}
	return page, err
}

// open ensures that r has a subscription at r.next with a history slot. It reuses a parked subscription if possible.
func (r *historyReader) open() error {
	if r.current != nil && r.current.next != r.next {
		r.Release()
	}
	if r.current == nil {
		r.current = r.shard.unpark(r)
	}
	if r.current != nil && r.current.slots.markBusy(r.current.slot) {
		return nil
	}
	var err error
	r.current, err = r.shard.openHistory(r.ctx, historyRequest{start: wire.Start{Kind: wire.StartOffset, Offset: r.next, Horizon: r.horizon}, keys: r.keys})
	return err
}

// readError converts an upstream error into a TooOldError or seglog.ErrClosed, never into a corruption error. ErrClosed
// makes the subscriber resubscribe, and the new subscribe request reports the actual cause.
func (r *historyReader) readError(err error) error {
	if errors.Is(err, client.ErrStreamRecreated) {
		r.shard.stream.retire(stream.EndShutdown, "the stream was recreated")
	} else if c, ok := errors.AsType[*client.CursorError](err); ok && c.Reason == wire.CursorTooOld {
		return &seglog.TooOldError{Requested: c.Requested, Oldest: c.Available}
	}
	return fmt.Errorf("relay: read upstream history: %w: %w", seglog.ErrClosed, err)
}

// errHorizonLowered makes a subscriber resubscribe, which is how it receives a new horizon.
var errHorizonLowered = errors.New("the new leader has compacted less than the previous one")

// errHistoryGap reports that upstream dropped records from a history read. The subscriber must resubscribe.
var errHistoryGap = fmt.Errorf("relay: upstream skipped records: %w", seglog.ErrClosed)

// nextPage moves received records with offsets below limit into a page of about maxBytes.
func (h *historySub) nextPage(limit uint64, maxBytes int, buf []byte) (seglog.Page, error) {
	out := seglog.Page{Frames: buf[:0], Next: h.next}
	for len(h.frames) > 0 {
		f := &h.frames[0]
		if f.Gap > 0 {
			return seglog.Page{}, errHistoryGap
		}
		if f.Records.Count == 0 && f.Base <= limit && out.Records == 0 { // upstream has no match below f.Base
			h.next, out.Next, h.frames = f.Base, f.Base, h.frames[1:]
			continue
		}
		if f.Base >= limit || f.Records.Count == 0 {
			if out.Records == 0 {
				h.next, out.Next = limit, limit // the offsets in between have no records
			}
			break
		}
		records, rest := splitRecords(f.Records, limit-f.Base)
		micros, onlyTime := records.Meta.OnlyTime()
		if onlyTime {
			records.Meta = nil
		}
		size := wire.OffsetFrameOverhead + records.Size()
		if out.Records == 0 {
			if size > max(maxBytes, largeFrameBytes) {
				h.next = f.Base
				return seglog.Page{Next: f.Base, Need: size}, nil
			}
			out.First = f.Base
		} else if len(out.Frames)+size > maxBytes {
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

func splitRecords(r wire.Records, n uint64) (first, rest wire.Records) {
	if uint64(r.Count) <= n {
		return r, wire.Records{}
	}
	return r.Slice(0, uint32(n)), r.Slice(uint32(n), r.Count)
}
