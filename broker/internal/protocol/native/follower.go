package native

import (
	"sync/atomic"

	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// proxiedStream is the event stream of a subscriber that moves between the local replica and a fed shard. Such a client may be
// unable to resume, so the stream stays open when the broker replaces the subscription.
type proxiedStream struct {
	*eventStream
	egress.Remainder

	hasHorizon bool // whether the client has negotiated compaction horizons
	sub        atomic.Pointer[service.Subscription]
	added      atomic.Pointer[wire.ErrorMsg] // the notice of added shards, which must survive a replacement
	continues  bool                          // whether the subscription that has just ended is to be replaced
	done       func()
}

func (s *session) startProxied(st *stream.Stream, sub *service.Subscription, out *eventStream, response wire.Message) {
	p := &proxiedStream{eventStream: out, hasHorizon: s.Offer.FeaturesHi.Has(wire.FeatureHiHorizon)}
	p.sub.Store(sub)
	release := sub.Retain()
	unwatch := s.endOnAddedShards(st, sub.Info().Shard, func(reason stream.EndReason, notice *wire.ErrorMsg) {
		p.added.Store(notice)
		p.sub.Load().StopWithError(reason, notice)
	})
	p.done = func() {
		unwatch()
		release()
	}
	sub.Start(p, func() { _ = s.respond(response, nil) }, p.ended)
}

// Preamble implements egress.Framer.
func (*proxiedStream) Preamble() ([]byte, error) { return nil, nil }

// LastFrame implements egress.Framer.
func (p *proxiedStream) LastFrame(end stream.End) wire.Message {
	if p.continues = p.sub.Load().MustContinue(end); p.continues {
		return egress.NoFrame
	}
	return nil
}

// Close implements egress.Writer.
func (p *proxiedStream) Close() error {
	if p.continues {
		return nil
	}
	return p.eventStream.Close()
}

// ended runs on the goroutine of the feeder that has ended.
func (p *proxiedStream) ended(stream.End) {
	if !p.continues {
		p.done()
		return
	}
	next, err := p.sub.Load().Continue(p.Context(), p.hasHorizon)
	if err != nil {
		// Even a deletion resets the stream, because records may be unread. The client receives the error when it resumes.
		p.CancelWrite(egress.ResetLost)
		p.done()
		return
	}
	p.sub.Store(next)
	if notice := p.added.Load(); notice != nil {
		next.StopWithError(stream.EndShardsAdded, notice)
	}
	next.Start(p, nil, p.ended)
}
