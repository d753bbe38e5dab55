package fakebroker

import (
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/transport"
)

// Sub is an active subscription.
type Sub struct {
	ID      uint64
	Request *wire.Subscribe
	Key     ShardKey
	// Start is the first offset to deliver.
	Start uint64
	// Responded is closed after the subscribed response is written.
	Responded chan struct{}

	b      *Broker
	stream transport.SendStream
}

func (ss *session) subscribe(m *wire.Subscribe) {
	b := ss.b
	if hook := b.cfg.Hooks.Subscribe; hook != nil {
		if response := hook(m); response != nil {
			ss.send(response)
			return
		}
	}
	key := ShardKey{Namespace: m.Namespace, Stream: m.Stream}
	if m.Shard != nil {
		key.Shard = *m.Shard
	}
	oldest, end := b.cfg.Store.bounds(key)
	start := end
	if m.Start != nil {
		switch m.Start.Kind {
		case wire.StartEarliest:
			start = oldest
		case wire.StartOffset:
			start = m.Start.Offset
		case wire.StartLatest, wire.StartLast: // clients do not send StartLast, because key filters are not offered
		}
	}
	if start < oldest {
		ss.send(&wire.SubscribeCursorError{Reason: wire.CursorTooOld, Requested: start, Available: oldest})
		return
	}
	if start > end {
		ss.send(&wire.SubscribeCursorError{Reason: wire.CursorInFuture, Requested: start, Available: end})
		return
	}
	sub := &Sub{ID: b.nextSub.Add(1), Request: m, Key: key, Start: start, Responded: make(chan struct{}), b: b}
	ss.streams.Go(func() { sub.serve(ss.conn) })
	ss.send(&wire.Subscribed{SubscriptionID: sub.ID, StartOffset: &start, LiveOffset: &end})
	close(sub.Responded)
}

func (s *Sub) serve(c transport.Conn) {
	hello := true
	if hook := s.b.cfg.Hooks.Order; hook != nil {
		hello = hook(s)
	}
	stream, err := c.OpenUniStream(s.b.ctx)
	if err != nil {
		return
	}
	s.stream = stream
	if !hello {
		// Write one byte, so that the client sees the stream but never receives a complete hello frame.
		if _, err := stream.Write([]byte{'F'}); err == nil {
			<-stream.Context().Done()
		}
		return
	}
	s.b.mu.Lock()
	s.b.subs[s] = struct{}{}
	s.b.mu.Unlock()
	defer func() {
		s.b.mu.Lock()
		delete(s.b.subs, s)
		s.b.mu.Unlock()
	}()
	s.Write(wire.AppendMessage(nil, &wire.EventStreamHello{SubscriptionID: s.ID}))
	if hook := s.b.cfg.Hooks.Events; hook != nil && hook(s) {
		return
	}
	s.Deliver(s.Start)
}

// Write writes raw bytes to the event stream and reports success. The stream is open once Hooks.Events runs.
func (s *Sub) Write(b []byte) bool {
	_, err := s.stream.Write(b)
	return err == nil
}

// Deliver writes the shard's records, starting at the given offset, until the client unsubscribes.
func (s *Sub) Deliver(from uint64) { s.DeliverTo(from, 0) }

// DeliverTo writes the records at offsets [from, to). An upper limit of 0 means no limit.
func (s *Sub) DeliverTo(from, to uint64) {
	for to == 0 || from < to {
		r, ok := s.b.cfg.Store.read(s.stream.Context(), s.Key, from)
		if !ok {
			return
		}
		if to != 0 && r.base+uint64(len(r.records)) > to {
			r.records = r.records[:to-r.base]
		}
		if !s.Write(EventFrame(r.base, r.skipped, r.records...)) {
			return
		}
		from = r.base + uint64(len(r.records))
	}
}

// EventFrame encodes records as an event frame that starts at the given base offset, with a count of skipped offsets.
func EventFrame(base, skipped uint64, records ...[]byte) []byte {
	return wire.AppendEvents(nil, &wire.Events{
		HasOffsets: true, Base: base, HasSkipped: skipped > 0, Skipped: skipped, Records: wire.RecordsOf(records...),
	})
}

// Finish writes m, unless it is nil, and closes the event stream.
func (s *Sub) Finish(m wire.Message) {
	if m != nil {
		s.Write(wire.AppendMessage(nil, m))
	}
	_ = s.stream.Close() // fails only if the client has disconnected
}

// Reset aborts the event stream, so that the client's read fails instead of returning io.EOF.
func (s *Sub) Reset() { s.stream.CancelWrite(1) }

// Cancelled returns a channel that is closed when the client unsubscribes.
func (s *Sub) Cancelled() <-chan struct{} { return s.stream.Context().Done() }
