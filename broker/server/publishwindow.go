package server

import "felix.dev/felix/broker/wire"

// publishWindow is how many publishes a pipelining client may leave unacknowledged on one stream.
const publishWindow = 256

// ackOrder holds back acknowledgements that are ready before those of earlier publishes. The window limits their
// number. answers.mu guards it.
type ackOrder struct {
	issued, released uint64 // tickets
	early            map[uint64][]byte
}

// grantWindow enables ordered acknowledgements if the client offered to pipeline. It returns the window, or nil.
func (s *session) grantWindow() *uint32 {
	if s.out == nil || !s.offer.Features.Has(wire.FeaturePublishPipeline) {
		return nil
	}
	a := s.out
	a.mu.Lock()
	defer a.mu.Unlock()
	a.limit, a.order = min(a.limit, publishWindow), &ackOrder{early: make(map[uint64][]byte)}
	return new(uint32(a.limit))
}

// reserveAck reserves the response to an acknowledged publish, and its position if the stream has a window.
func (s *session) reserveAck(p *publishing) {
	if p.form == replyNone || s.out == nil {
		return
	}
	s.out.reserve()
	if o := s.out.order; o != nil {
		o.issued++ // only the session uses this field
		p.ticket = o.issued
	}
}

// settleInOrder is settle for the publish with a ticket. It retains frame.
func (a *answers) settleInOrder(ticket uint64, frame []byte) {
	a.mu.Lock()
	o := a.order
	if a.err != nil || ticket != o.released+1 {
		if a.err == nil {
			o.early[ticket] = frame
		}
		a.mu.Unlock()
		return
	}
	for {
		a.pending = append(a.pending, frame...)
		o.released++
		if frame = o.early[o.released+1]; frame == nil {
			a.settled()
			return
		}
		delete(o.early, o.released+1)
		a.queued++
	}
}
