package native

import (
	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func (s *session) cacheWatch(m *wire.CacheWatch) error {
	watch, err := s.NewWatch(m, s.messageBytes, func(page *wire.CachePage) (frames []byte) {
		for i := range page.Entries {
			frames = wire.AppendMessage(frames, &page.Entries[i])
		}
		return frames
	})
	if err != nil {
		return s.respond(nil, service.AsError(err))
	}
	return s.startSubscription(&watch.Subscribe, watch)
}

// watchWriter is the event stream of a cache watch.
type watchWriter struct {
	egress.Writer
	watch        *service.Watch
	acceptsMoves bool // whether the client accepts shard_moved
}

// Preamble implements egress.Framer.
func (w *watchWriter) Preamble() ([]byte, error) { return w.watch.NextPage(w.Context()) }

// LastFrame implements egress.Framer. It prefers a message to a stream reset, which some clients take for a clean end.
func (w *watchWriter) LastFrame(e stream.End) wire.Message {
	switch r := e.Reason; {
	case r == stream.EndLagged || r == stream.EndTooOld:
		return &wire.CacheWatchLagged{ResumeFrom: e.Next}
	case w.acceptsMoves && (r == stream.EndDeposed || r == stream.EndShutdown || r == stream.EndMoved && e.Moved == nil):
		return &wire.ShardMoved{SubscriptionID: w.watch.Started.SubscriptionID, ResumeFrom: &e.Next}
	}
	return nil
}
