package native

import (
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// proxiedStream is the event stream of a subscriber that the local replica serves instead of a mirror. Such a client may be
// unable to resume, so the stream stays open when the broker replaces the subscription.
type proxiedStream struct {
	*eventStream

	conn      *Conn
	sub       atomic.Pointer[service.Subscription]
	added     atomic.Pointer[wire.ErrorMsg] // the notice of added shards, which must survive a replacement
	continues bool                          // whether the subscription that has just ended is to be replaced
	done      func()
}

func (s *session) startProxied(st *stream.Stream, sub *service.Subscription, out *eventStream, response wire.Message) {
	p := &proxiedStream{eventStream: out, conn: s.conn}
	p.sub.Store(sub)
	release := s.conn.DelayClose()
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
	next, err := p.sub.Load().Continue(p.Context())
	if err != nil {
		if service.AsError(err).Code != wire.CodeNotFound || p.reportDeletion() != nil {
			p.CancelWrite(egress.ResetLost) // the client receives the error when it subscribes again
		}
		p.done()
		return
	}
	p.sub.Store(next)
	if notice := p.added.Load(); notice != nil {
		next.StopWithError(stream.EndShardsAdded, notice)
	}
	next.Start(p, nil, p.ended)
}

func (p *proxiedStream) reportDeletion() error {
	if sub := p.sub.Load(); sub.TellDeleted() {
		_ = p.SetWriteDeadline(time.Now().Add(p.conn.Protocol.AnswerTimeout)) // never fails on either transport
		if _, err := p.Write(wire.AppendMessage(nil, &wire.StreamDeleted{SubscriptionID: sub.ID()})); err != nil {
			return err
		}
	}
	return p.eventStream.Close()
}
