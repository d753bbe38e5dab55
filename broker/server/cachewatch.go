package server

import (
	"cmp"
	"context"
	"errors"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/internal/cache"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// largeSnapshotPage is the size above which a watch's page counts as an unread response.
const largeSnapshotPage = 512 << 10

var _ = handleSession(wire.FeatureCacheWatch|wire.FeatureCacheWatchRetained, 0, (*session).cacheWatch)

// cacheWatch is a subscription to a change log in the messages of cache_watch. It implements egress.Framer.
type cacheWatch struct {
	egress.Writer

	request *wire.CacheWatch
	started wire.CacheWatchStarted
	moves   bool // the client accepts shard_moved

	scan     wire.CacheScan
	scanCall *call  // nil once the last page was read
	frames   []byte // of the first page, until it is written
	budgets  []*budget
	reserved int64 // in each of budgets
}

func (s *session) cacheWatch(m *wire.CacheWatch) error {
	sub, err := s.watchedLog(m)
	if err != nil {
		s.refuseRequest(asRefusal(err))
		return nil
	}
	return s.startSubscription(sub, &cacheWatch{request: m, scan: wire.CacheScan{CacheRef: m.CacheRef, Shard: *sub.Shard, Filter: sub.CacheFilter}})
}

// watchedLog validates a watch and returns the equivalent subscription.
func (s *session) watchedLog(m *wire.CacheWatch) (*wire.Subscribe, error) {
	switch {
	case (m.Key == nil) == (m.Prefix == nil):
		return nil, refuse(wire.CodeInvalidRequest, "cache_watch requires exactly one of key and prefix")
	case m.Retained && m.FromOffset != nil:
		return nil, refuse(wire.CodeInvalidRequest, "cache_watch cannot combine retained and from_offset")
	}
	sub := &wire.Subscribe{
		TenantID: m.TenantID, Namespace: m.Namespace, Stream: wire.CacheLogPrefix + m.Cache, Shard: cmp.Or(m.Shard, new(uint32)),
		CacheFilter: wire.CacheFilter{Prefix: *cmp.Or(m.Key, m.Prefix), Exact: m.Key != nil},
	}
	if m.FromOffset != nil {
		sub.Start = new(wire.StartAt(*m.FromOffset))
	}
	if _, refusal := s.authorize(auth.CacheRead, sub.Object()); refusal != nil {
		return nil, refusal
	}
	st, err := s.srv.lookup(sub.Object())
	if err != nil {
		return nil, err
	}
	shards := uint32(len(st.Places()))
	if m.Key != nil {
		sub.Shard = new(wire.ShardOf([]byte(*m.Key), true, shards, st.Routing))
	} else if m.Shard == nil && shards > 1 {
		return nil, refuse(wire.CodeInvalidRequest, "a prefix watch must name a shard, because the cache has %d", shards)
	}
	if place, ok := st.Place(*sub.Shard); ok {
		s.awaitLeader(place) // clients do not retry the first opening of a watch
	}
	return sub, nil
}

// registerWatch is register for a change log. w is nil if the client subscribed to the log itself.
func (s *session) registerWatch(place stream.Place, shard *stream.Shard, o stream.SubscribeOptions, f wire.CacheFilter, w *cacheWatch) (r *registration, err error) {
	if err := cache.Validate(f.Prefix, nil); err != nil {
		return nil, err
	}
	o.Offsets, o.Lagged, o.Shape = true, true, nil // a watcher could not detect dropped changes
	if f != (wire.CacheFilter{}) {
		o.Shape = cache.RecordShape{Filter: f}
	}
	if w == nil {
		r, err = s.register(place, shard, o)
	} else {
		r, err = w.register(s, place, shard, o)
	}
	if err == nil {
		s.srv.caches.Pin(shard, r.sub.StartOffset())
	}
	return r, err
}

func (w *cacheWatch) register(s *session, place stream.Place, shard *stream.Shard, o stream.SubscribeOptions) (*registration, error) {
	o.Shape, o.Deleted, o.Skips = cache.EventShape{Filter: w.scan.Filter}, false, false
	w.started.SubscriptionID, w.moves = o.ID, o.Moved
	if !w.request.Retained {
		r, err := s.register(place, shard, o)
		if err == nil {
			w.started.ResumeOffset = r.sub.LiveOffset()
		}
		if cursor, ok := errors.AsType[*stream.CursorError](err); !ok || cursor.Reason != stream.TooOld {
			return r, err
		}
		w.started.Resnapshot = true
	}
	w.scanCall = s.newCall(handlers.shard[w.scan.MessageType()], &w.scan)
	page, err := w.readPage(s.conn.ctx)
	if err != nil {
		return nil, err
	}
	if w.request.Retained {
		w.started.RetainedCount = new(page.Total)
	}
	w.started.ResumeOffset, o.Start = page.Offset, wire.StartAt(page.Offset)
	return s.register(place, shard, o)
}

// readPage encodes the snapshot's next page into frames. A relay or proxy reads it from the leader.
func (w *cacheWatch) readPage(ctx context.Context) (*wire.CachePage, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	c := w.scanCall
	m, err := c.route(ctx)
	if err != nil {
		return nil, classify(err, true)
	}
	page, ok := m.(*wire.CachePage)
	if !ok {
		return nil, noLeader(stream.ReasonMoving)
	}
	for i := range page.Entries {
		w.frames = wire.AppendMessage(w.frames, &page.Entries[i])
	}
	if w.scan.Cursor = page.Next; page.Next == nil {
		w.scanCall = nil
	}
	if w.reserved = int64(len(w.frames)); w.reserved > largeSnapshotPage {
		for _, b := range c.budgets {
			if !b.responses.try(w.reserved) {
				return nil, refuseAfter(wire.CodeOverloaded, "response_queue_full", c.srv.cfg.OverloadRetry, "too many responses are unread")
			}
			w.budgets = append(w.budgets, b.responses)
		}
	}
	return page, nil
}

// release returns the budget of the current page. w may be nil.
func (w *cacheWatch) release() {
	if w == nil {
		return
	}
	for _, b := range w.budgets {
		b.release(w.reserved)
	}
	w.budgets = nil
}

// Preamble implements egress.Framer.
func (w *cacheWatch) Preamble() (frames []byte, err error) {
	if w.frames == nil {
		w.release()
		if w.scanCall != nil {
			_, err = w.readPage(w.Context())
		}
	}
	frames, w.frames = w.frames, nil
	return frames, err
}

// LastFrame implements egress.Framer. It avoids resets, which some clients take for a clean end.
func (w *cacheWatch) LastFrame(e stream.End) wire.Message {
	switch r := e.Reason; {
	case r == stream.EndLagged || r == stream.EndTooOld:
		return &wire.CacheWatchLagged{ResumeFrom: e.Next}
	case w.moves && (r == stream.EndDeposed || r == stream.EndShutdown || r == stream.EndMoved && e.Moved == nil):
		return &wire.ShardMoved{SubscriptionID: w.started.SubscriptionID, ResumeFrom: &e.Next}
	}
	return nil
}
