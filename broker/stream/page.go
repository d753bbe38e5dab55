package stream

import (
	"context"
	"errors"
	"sync"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
)

// pagePool recycles history buffers of up to maxPooledPageBytes. A subscription has one only while it reads history.
var pages sync.Pool

const (
	keptPage = 512 << 10
	keptConv = 64 << 10 // retained by an idle subscription; larger than a normal piece
)

// readPage reads the next page of history. If the subscription ends instead, it returns the status and true.
func (s *Subscription) readPage(mark uint64, pageBytes int) (Status, bool) {
	history, ok := s.shard.store.history()
	if !ok { // a memory shard has only the ring
		if st, over := s.checkEnd(); over { // the record has just expired
			return st, true
		}
		if _, ok := s.shard.tail.oldest(); ok {
			s.lose()
		} else { // the ring was empty after mark was loaded, so the offsets below mark have no records
			s.pass(mark)
		}
		return 0, false
	}
	if s.page == nil {
		if b, ok := pages.Get().(*[]byte); ok {
			s.page = *b
		}
	}
	// One memory reservation covers both a large page and its re-encoded copy. A feeder that waited for a second
	// reservation would keep the page outside every limit.
	copies := 1
	if !s.opts.Offsets || s.opts.Shape != nil || s.needsOwnPiece() {
		copies = 2
	}
	if pageBytes > largePiece {
		pageBytes /= copies
	}
	p, err := s.reader(history).Read(mark, pageBytes, s.page)
	if err != nil {
		if s.unread() { // the cancellation caused the error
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
		return frames // nextPiece reports the error
	}
	r.Meta = nil
	return append(wire.AppendOffsetFrame(frames[:0], f.Base, r), frames[f.Size:]...)
}

var errEmptyPage = errors.New("stream: the log returned an empty page below the committed mark")

// dropLarge frees the buffers of a large frame after it has been written.
func (s *Subscription) dropLarge() {
	if len(s.rest) == 0 && cap(s.page) > keptPage {
		s.page, s.rest = nil, nil
	}
	if cap(s.conv) > keptPage {
		s.conv = nil
	}
}

// HoldsLarge reports whether the memory requested through Need is still in use.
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

// initReadContext makes reads of a remote history cancellable.
func (s *Subscription) bindReader() {
	if s.shard.store.remote() {
		s.wanted, s.unwanted = context.WithCancel(context.Background())
	}
}

// cancelHistoryRead interrupts reads of a remote history, unless the subscription must still deliver a deleted stream.
func (s *Subscription) endReader(why EndReason) {
	if s.unwanted != nil && why != EndDeleted {
		s.unwanted()
	}
}

// Abandon cancels history reads because their records can no longer be delivered.
func (s *Subscription) Abandon() { s.endReader(EndCancelled) }

func (s *Subscription) unread() bool { return s.wanted != nil && s.wanted.Err() != nil }

// historyReader returns the subscription's reader, positioned at the cursor.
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

func (s *Subscription) releaseReader() {
	if h, ok := s.log.(Held); ok {
		h.Release()
	}
}
