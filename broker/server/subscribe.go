package server

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// maxQueueCapacity is the largest lag limit, in batches, that a subscriber can request.
const maxQueueCapacity = 4096

func (s *session) subscribe(m *wire.Subscribe) error { return s.startSubscription(m, nil) }

// readAction returns the permission to subscribe to a stream or watch a cache.
func readAction(object *wire.Target) auth.Action {
	if object.Cache {
		return auth.CacheRead
	}
	return auth.StreamSubscribe
}

// startSubscription sets a subscription up in the order that the client relies on:
// register, open the event stream and write its hello, answer on the control
// stream, and only then let events flow. From the registration on the subscription
// is independent of the control stream. watch is nil unless the request was a cache_watch.
func (s *session) startSubscription(m *wire.Subscribe, watch *cacheWatch) error {
	if s.srv.draining.Load() {
		s.refuseRequest(draining())
		return nil
	}
	object := m.Object()
	allowed, refusal := s.authorize(readAction(&object), object)
	if refusal != nil {
		s.refuseRequest(refusal)
		return nil
	}
	st, err := s.srv.lookup(object)
	if err != nil {
		s.refuseRequest(asRefusal(err))
		return nil
	}
	place, refusal := subscribedPlace(m, st)
	if refusal == nil {
		place, refusal = s.proxied(m, st, place)
	}
	if refusal != nil {
		s.refuseRequest(refusal)
		return nil
	}
	shard, elsewhere := place.Here()
	if shard == nil {
		s.sendElsewhere(elsewhere)
		return nil
	}
	var r *registration
	if object.Cache {
		r, err = s.registerWatch(place, shard, s.subscribeOptions(m), m.CacheFilter, watch)
	} else {
		r, err = s.register(place, shard, s.subscribeOptions(m))
	}
	if err != nil {
		watch.release()
		s.refuseSubscribe(place, err)
		return nil
	}
	out, refusal := s.openEventStream(r.sub.ID())
	if refusal != nil {
		watch.release()
		r.cancel()
		s.refuseRequest(refusal)
		return nil
	}
	unwatch := s.endOnAddedShards(st, r.sub)
	start := s.track(r, object, allowed)
	var writer egress.Writer = out
	if watch == nil {
		subscribed := s.subscribed(r.sub)
		if m.QueueCapacity != nil {
			subscribed.QueueCapacity = new(uint32(r.sub.Info().QueueEntries))
		}
		s.answer(subscribed)
	} else {
		watch.Writer, writer = out, watch
		s.answer(&watch.started)
	}
	start(writer, func(stream.End) {
		unwatch()
		watch.release()
	})
	return nil
}

// prepare has a place that keeps no records itself find out where a reader begins.
func (s *session) prepare(place stream.Place, o *stream.SubscribeOptions) error {
	p, ok := place.(stream.Preparer)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.conn.ctx, s.srv.cfg.PrepareWait)
	defer cancel()
	at, err := p.Prepare(ctx, o.Start)
	if err != nil {
		return err
	}
	o.Start, o.Live = wire.StartAt(at.Offset), at.Live
	return nil
}

func subscribedShard(m *wire.Subscribe) uint32 {
	if m.Shard == nil {
		return 0
	}
	return *m.Shard
}

func subscribedPlace(m *wire.Subscribe, st *stream.Stream) (stream.Place, *stream.Error) {
	i := subscribedShard(m)
	place, ok := st.Place(i)
	if !ok {
		return nil, noSuchShard(i, st)
	}
	return place, nil
}

func (s *session) subscribeOptions(m *wire.Subscribe) stream.SubscribeOptions {
	o := stream.SubscribeOptions{
		ID:         s.srv.subIDs.Add(1),
		Offsets:    s.offer.Flags.Has(wire.FlagEventOffsets),
		Skips:      s.offer.Flags.Has(wire.FlagEventOffsets | wire.FlagEventSkipped),
		Lagged:     s.offer.Flags.Has(wire.FlagEventOffsets) && s.offer.Features.Has(wire.FeatureSubscriptionLagged),
		Moved:      s.offer.Features.Has(wire.FeatureShardMoved),
		Deleted:    s.offer.FeaturesHi.Has(wire.FeatureHiStreamDeleted),
		Shape:      s.eventShape(m),
		Conn:       s.conn.remote,
		Principal:  principalLabel(s.principal.Tenant, s.principal.Subject),
		Compressed: s.offer.FeaturesHi.Has(wire.FeatureHiCompression),
	}
	if m.QueueCapacity != nil {
		o.QueueEntries = int(min(max(*m.QueueCapacity, 1), maxQueueCapacity))
	}
	if m.Start != nil {
		o.Start = *m.Start
	}
	return o
}

// refuseSubscribe answers a subscribe that the shard in place p did not take.
func (s *session) refuseSubscribe(p stream.Place, err error) {
	if errors.Is(err, stream.ErrNotLeader) { // it has moved since it was looked for
		s.sendElsewhere(gone(p))
		return
	}
	shard, _ := p.Here()
	if cursor := cursorError(err, shard, s.offer); cursor != nil {
		s.answer(cursor)
		return
	}
	s.refuseRequest(asRefusal(err))
}

func (s *session) subscribed(sub *stream.Subscription) *wire.Subscribed {
	m := &wire.Subscribed{SubscriptionID: sub.ID()}
	if s.offer.Flags.Has(wire.FlagEventOffsets) {
		start, live := sub.StartOffset(), sub.LiveOffset()
		m.StartOffset, m.LiveOffset = &start, &live
	}
	return m
}

// openEventStream opens the subscription's stream and writes its hello, which the
// client waits for before it takes its next event stream.
func (s *session) openEventStream(id uint64) (*eventStream, *stream.Error) {
	ctx, cancel := context.WithTimeout(s.conn.ctx, s.srv.cfg.EventStreamWait)
	defer cancel()
	out, err := s.conn.link.OpenUniStream(ctx)
	if err != nil {
		return nil, refuseAfter(wire.CodeOverloaded, "event_streams", s.srv.cfg.OverloadRetry,
			"the client allows no more event streams on this connection")
	}
	deadline, _ := ctx.Deadline()
	_ = out.SetWriteDeadline(deadline) // it has no error
	if _, err := out.Write(wire.AppendMessage(nil, &wire.EventStreamHello{SubscriptionID: id})); err != nil {
		out.CancelWrite(egress.ResetLost)
		return nil, refuseAfter(wire.CodeOverloaded, "event_streams", s.srv.cfg.OverloadRetry,
			"the client's connection flow-control window is too full to open another event stream")
	}
	_ = out.SetWriteDeadline(time.Time{})
	return &eventStream{SendStream: out, conn: s.conn}, nil
}

// subscriptionOver is called once for each subscription that was started.
func (c *connection) subscriptionOver(sub *stream.Subscription, end stream.End) {
	reason := c.endReason(end)
	c.srv.m.Subscriptions.Ended.With(reason).Inc()
	level, text := endLine(reason)
	if end.Reason == stream.EndShardsAdded {
		text = "subscription ended: shards were added and the client cannot follow them"
	}
	i := sub.Info()
	attrs := []slog.Attr{
		slog.Uint64("subscription", i.ID), slog.String("stream", i.Stream.String()), slog.Uint64("shard", uint64(i.Shard)),
		slog.String("remote", c.remote), slog.String("principal", i.Principal), slog.String("reason", string(reason)),
		slog.Uint64("offset", end.Next), slog.Uint64("behind", i.Mark-min(end.Next, i.Mark)),
		slog.Duration("age", time.Since(i.Since).Truncate(time.Millisecond)),
	}
	if end.Err != nil {
		attrs = append(attrs, slog.Any("error", end.Err))
	}
	c.srv.log.LogAttrs(context.Background(), level, text, attrs...) // c.ctx may be over
	c.removeSubscription()
	c.srv.streamsOpen.Add(-1)
	c.tasks.Done()
}

// endLine is how the end of a subscription is logged: a reader that lost its place,
// and why, is somebody's problem; what a client or an operator has done is not.
func endLine(reason metrics.EndReason) (slog.Level, string) {
	switch reason {
	case metrics.EndLagged:
		return slog.LevelWarn, "subscription ended: the subscriber is too slow and exceeded its lag limit; it can resume at the logged offset"
	case metrics.EndSlow:
		return slog.LevelWarn, "subscription ended: the subscriber read nothing for the slow-consumer timeout; it can resume at the logged offset"
	case metrics.EndTooOld:
		return slog.LevelWarn, "subscription ended: retention removed the subscriber's next record"
	case metrics.EndStorage:
		return slog.LevelError, "subscription ended: failed to read the log"
	case metrics.EndForbidden:
		return slog.LevelInfo, "subscription ended: the subscriber's permission was revoked or its token is no longer valid"
	case metrics.EndAdmin:
		return slog.LevelInfo, "subscription ended by an administrator"
	default:
		return slog.LevelDebug, "subscription closed"
	}
}

func (c *connection) endReason(end stream.End) metrics.EndReason {
	switch end.Reason {
	case stream.EndCancelled:
		// A connection's streams end a moment before its context; only a client that
		// cancels the stream itself leaves an error of the stream.
		var cancelled *quic.StreamError
		if c.ctx.Err() != nil || end.Err != nil && !errors.As(end.Err, &cancelled) {
			return metrics.EndConnection
		}
		return metrics.EndClient
	case stream.EndLagged:
		return metrics.EndLagged
	case stream.EndTooOld:
		return metrics.EndTooOld
	case stream.EndCorrupt, stream.EndFailed:
		return metrics.EndStorage
	case stream.EndDeleted:
		return metrics.EndDeleted
	case stream.EndShutdown:
		return metrics.EndShutdown
	case stream.EndRemoved, stream.EndShardsAdded:
		return metrics.EndAdmin
	case stream.EndSlow:
		return metrics.EndSlow
	case stream.EndMoved:
		return metrics.EndMoved
	case stream.EndDeposed:
		return metrics.EndDeposed
	case stream.EndForbidden:
		return metrics.EndForbidden
	}
	return metrics.EndReason(end.Reason.String())
}
