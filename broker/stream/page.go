package stream

import (
	"context"
	"errors"
	"sync"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
)

// pages are the buffers of readers of history. A reader holds one only while it is
// behind; larger ones, for a frame that is larger, are not kept.
var pages sync.Pool

const (
	keptPage = 512 << 10
	keptConv = 64 << 10 // of a reader that waits; a piece is smaller
)

// readPage reads the next page of history. It says failed with the status to give
// when there is none.
func (s *Subscription) readPage(mark uint64, pageBytes int) (Status, bool) {
	history, ok := s.shard.store.history()
	if !ok { // the ring was all there was
		if st, over := s.checkEnd(); over { // the record has just expired
			return st, true
		}
		if _, ok := s.shard.tail.oldest(); ok {
			s.lose()
		} else { // as the mark was looked at before, what is below it is hidden
			s.pass(mark)
		}
		return 0, false
	}
	if s.page == nil {
		if b, ok := pages.Get().(*[]byte); ok {
			s.page = *b
		}
	}
	// One grant covers both a large page and its re-encoded copy. A feeder that waited for a second
	// grant would keep the page outside every limit.
	copies := 1
	if !s.opts.Offsets || s.opts.Shape != nil || s.needsOwnPiece() {
		copies = 2
	}
	if pageBytes > largePiece {
		pageBytes /= copies
	}
	p, err := s.reader(history).Read(mark, pageBytes, s.page)
	if err != nil {
		if s.unread() { // what was waited for
			return s.ended(max(EndReason(s.stopped.Load()), EndCancelled), nil), true
		}
		var old *seglog.TooOldError
		var bad *seglog.CorruptionError
		switch {
		case errors.As(err, &old):
			return s.ended(EndTooOld, err), true
		case errors.As(err, &bad):
			s.shard.noteCorruption(s.next.Load(), err)
			return s.ended(EndCorrupt, err), true
		case errors.Is(err, seglog.ErrClosed):
			return s.ended(EndShutdown, err), true
		}
		return s.ended(EndFailed, err), true
	}
	if p.Need > 0 {
		s.pass(p.Next)
		s.need = copies * p.Need
		return 0, false
	}
	if len(p.Frames) == 0 {
		if p.Next <= s.next.Load() {
			return s.ended(EndFailed, errEmptyPage), true
		}
		s.pass(p.Next)
		return 0, false
	}
	if copies == 1 && len(p.Frames) > largePiece {
		p.Frames = stripMetadata(p.Frames)
	}
	s.page, s.rest, s.times = p.Frames, p.Frames, p.Times
	return 0, false
}

// stripMetadata removes the metadata of a page's first frame in place, so that a large frame needs no copy.
func stripMetadata(frames []byte) []byte {
	f, err := wire.PeekOffsetFrame(frames)
	if err != nil || !f.HasMetadata {
		return frames
	}
	r, err := wire.FrameRecords(frames[:f.Size])
	if err != nil {
		return frames // piece reports it
	}
	r.Meta = nil
	return append(wire.AppendOffsetFrame(frames[:0], f.Base, r), frames[f.Size:]...)
}

var errEmptyPage = errors.New("stream: the log returned an empty page below the committed mark")

// dropLarge gives up the memory that a large frame took, once that is written.
func (s *Subscription) dropLarge() {
	if len(s.rest) == 0 && cap(s.page) > keptPage {
		s.page, s.rest = nil, nil
	}
	if cap(s.conv) > keptPage {
		s.conv = nil
	}
}

// HoldsLarge says whether the memory that Need told of is still in use.
func (s *Subscription) HoldsLarge() bool { return cap(s.page) > keptPage || cap(s.conv) > keptPage }

func (s *Subscription) releasePage() {
	s.releaseReader()
	if s.page == nil {
		return
	}
	if cap(s.page) <= keptPage {
		b := s.page[:0]
		pages.Put(&b)
	}
	s.page, s.rest = nil, nil
}

// bindReader prepares a reader of a mirror for a history that is held.
func (s *Subscription) bindReader() {
	if s.shard.store.remote() {
		s.wanted, s.unwanted = context.WithCancel(context.Background())
	}
}

// endReader ends a Read under way, but for readers who are still to get all there is.
func (s *Subscription) endReader(why EndReason) {
	if s.unwanted != nil && why != EndDeleted {
		s.unwanted()
	}
}

// Abandon says that what is read does not reach anybody any more.
func (s *Subscription) Abandon() { s.endReader(EndCancelled) }

// unread says that nobody wants what is read of a mirror's history.
func (s *Subscription) unread() bool { return s.wanted != nil && s.wanted.Err() != nil }

// reader is the one of history from the cursor on.
func (s *Subscription) reader(history History) Reader {
	if s.log == nil {
		s.log = history.Reader(s.next.Load())
		if h, ok := s.log.(Held); ok && s.wanted != nil {
			h.Bind(s.wanted)
		}
	}
	s.log.Seek(s.next.Load())
	return s.log
}

// releaseReader gives up what a reader of history holds.
func (s *Subscription) releaseReader() {
	if h, ok := s.log.(Held); ok {
		h.Release()
	}
}
