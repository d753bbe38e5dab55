package client

import (
	"context"
	"errors"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/framebuf"
	"felix.dev/felix/internal/framezip"
)

// Frame is one batch of records as the broker sent it.
type Frame struct {
	// Base is the offset of the first record. Offsets within a frame are consecutive.
	Base    uint64
	Records wire.Records
	// Skipped and Gap count offsets before Base, as in Event.
	Skipped, Gap uint64
}

// Next returns the offset that follows the frame's last record.
func (f *Frame) Next() uint64 { return f.Base + uint64(f.Records.Count) }

// maxFrames bounds what NextFrames returns at once.
const maxFrames = 256

// errNoOffsets ends a subscription that is read in frames.
var errNoOffsets = errors.New("felix: NextFrames requires a stream with offsets")

// NextFrames is like NextBatch, but returns one or more whole frames without splitting them into events. Relays use
// it to forward records. The frames are valid until the next call. Do not mix NextFrames with Next or NextBatch on
// one subscription.
func (s *Subscription) NextFrames(ctx context.Context) ([]Frame, error) {
	if !s.busy.CompareAndSwap(false, true) {
		return nil, errBusy
	}
	defer s.busy.Store(false)
	s.frames = s.frames[:0]
	for {
		if err := s.check(ctx); err != nil {
			return nil, err
		}
		if s.in == nil {
			if err := s.resume(ctx); err != nil {
				return nil, err
			}
		}
		var end *ending
		var err error
		s.frames, end, err = s.dec.frames(s.frames, s.in.Frames, s.gap)
		switch {
		case len(s.frames) > 0:
			s.retry.Reset()
			s.position.Store(s.frames[len(s.frames)-1].Next())
			return s.frames, nil
		case err != nil:
			return nil, s.finish(err)
		case end != nil:
			s.ended(end)
		default:
			if err := s.fill(ctx); err != nil {
				return nil, err
			}
		}
	}
}

// frames is decode without cutting frames into events.
func (d *decoder) frames(dst []Frame, f *framebuf.Buffer, gap func(from, to uint64)) ([]Frame, *ending, error) {
	for len(dst) < maxFrames {
		h, payload, ok, err := f.Peek()
		if err != nil || !ok || h.Flags == framezip.Flags && len(dst) > 0 { // dst may refer to d.expanded
			return dst, nil, eventError(err)
		}
		var end *ending
		if h.Flags == 0 {
			if end, err = d.message(payload, gap); end != nil && len(dst) > 0 {
				return dst, nil, nil
			}
		} else {
			err = d.frame(h.Flags, payload, gap)
		}
		if err != nil {
			return dst, nil, eventError(err)
		}
		f.Consume(h)
		if end != nil {
			return dst, end, nil
		}
		if d.left > 0 {
			if !d.next.HasOffset {
				return dst, nil, errNoOffsets
			}
			dst = append(dst, Frame{
				Base: d.next.Offset, Records: wire.Records{Count: d.left, Bytes: d.rest, Meta: d.meta}, Skipped: d.next.Skipped, Gap: d.next.Gap,
			})
			d.endFrame()
		}
	}
	return dst, nil, nil
}
