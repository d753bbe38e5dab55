package relay

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/internal/base/sharedcall"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/iolock"
)

const (
	// drainTimeout is how long a retired stream waits for its subscribers to finish before it closes anyway.
	drainTimeout      = 30 * time.Second
	drainPollInterval = 20 * time.Millisecond
)

// Stream is an upstream stream that is open on the relay.
type Stream struct {
	Name    stream.Name
	Routing wire.Routing

	relay       *Relay
	details     atomic.Pointer[wire.StreamDetails] // upstream's stream settings; nil if upstream is too old to send them
	refreshedAt time.Time                          // time of the last periodic refresh; owned by Relay.maintain
	retireOnce  iolock.Once
	retired     chan struct{} // closed when the relay stops serving the stream

	shardList   atomic.Pointer[[]*shard]  // the open shards; replaced under growMu
	growMu      iolock.Mutex              // held to add or reconfigure shards and to retire the stream, so a retired stream gains no shards
	grownAt     atomic.Pointer[time.Time] // when the shard count or the epoch last rose; nil if never
	lastRefresh atomic.Pointer[refresh]

	described     atomic.Pointer[client.Description] // the source of the layout; replaced under growMu
	followsLayout atomic.Bool                        // whether followLayout is refreshing the stream
	confirmations *sharedcall.Group
	confirmed     atomic.Uint32 // the result of the last call in confirmations

	incarnation atomic.Pointer[string] // the stream's incarnation, set by the first call of Relay.Mirror
	// upstreamIncarnation is the incarnation that the stream's first upstream subscription reported.
	upstreamIncarnation atomic.Pointer[string]
}

// Places returns the handles of the stream's shards in order.
func (s *Stream) Places() []stream.Place {
	shards := s.shards()
	out := make([]stream.Place, len(shards))
	for i, sh := range shards {
		out[i] = sh
	}
	return out
}

// Mirrors returns the stream's fed shards in order.
func (s *Stream) Mirrors() []*stream.Shard {
	shards := s.shards()
	out := make([]*stream.Shard, len(shards))
	for i, sh := range shards {
		out[i] = sh.fed
	}
	return out
}

// Hidden returns the number of offsets that a fed shard skipped without receiving their records.
func (s *Stream) Hidden(shard int) uint64 { return s.shards()[shard].bypassedOffsets.Load() }

func (r *Relay) newStream(ctx context.Context, name stream.Name) (*Stream, error) {
	d, err := r.describeCached(ctx, name, descriptionTTL, nil)
	if err != nil {
		return nil, err
	}
	c, err := r.client(ctx, name.Tenant)
	if err != nil {
		return nil, err
	}
	s := &Stream{Name: name, Routing: d.Routing, relay: r, refreshedAt: time.Now(), retired: make(chan struct{}), confirmations: sharedcall.New()}
	s.details.Store(d.Details)
	s.described.Store(&d)
	if err := s.openShards(c, d.Count); err != nil {
		return nil, err
	}
	return s, nil
}

// mergeQueueSettings applies upstream's lag limits and its Block or CatchUp policy to the relay's own settings. A relay
// blocks publishers only by slowing its upstream subscription, so Block works only if upstream uses it too.
func mergeQueueSettings(own stream.Queue, d *wire.StreamDetails) stream.Queue {
	if d == nil {
		return own
	}
	own.Entries, own.Bytes = cmp.Or(d.QueueEntries, own.Entries), cmp.Or(d.QueueBytes, own.Bytes)
	if f, ok := stream.ParseOnFull(d.OnFull); ok && f != stream.DropNew {
		own.OnFull = f
	}
	return own
}

// discard closes the stream's shards without waiting for subscribers.
func (s *Stream) discard() { discardShards(s.shards()) }

func discardShards(shards []*shard) {
	for _, sh := range shards {
		_ = sh.fed.CloseLog() // cannot fail, because closing a relayed shard's history is a no-op
		sh.forwarder.Close()
	}
}

// retire stops serving the stream, logs cause and ends the subscriptions with reason. The next request reopens it.
func (s *Stream) retire(reason stream.EndReason, cause string) {
	s.retireOnce.Do(func() {
		r := s.relay
		s.growMu.Lock()
		close(s.retired)
		s.growMu.Unlock()
		r.cfg.Log.Info("stopped relaying stream", slog.String("stream", s.Name.String()), slog.String("reason", cause))
		r.remove(s)
		r.cfg.Gone(s)
		r.cfg.Metrics.Relay.Streams.Dec()
		if !r.spawn(func() { s.close(reason) }) {
			s.discard()
		}
	})
}

// close closes the stream's shards and waits up to drainTimeout for their subscribers.
func (s *Stream) close(reason stream.EndReason) {
	ctx, cancel := context.WithTimeout(s.relay.ctx, drainTimeout)
	defer cancel()
	for _, sh := range s.shards() {
		sh.stopFeed()
		_ = sh.fed.Close(ctx, reason) // Close fails only with uncommitted appends, which a fed shard never has
	}
	tick := time.NewTicker(drainPollInterval)
	defer tick.Stop()
	for _, sh := range s.shards() {
		for ctx.Err() == nil && sh.fed.Info().Subscriptions > 0 {
			select {
			case <-tick.C:
			case <-ctx.Done():
			}
		}
		_ = sh.fed.CloseLog() // cannot fail, because closing a relayed shard's history is a no-op
		sh.forwarder.Close()
	}
}

// Retired reports whether the relay has stopped serving the stream.
func (s *Stream) Retired() bool { return isClosed(s.retired) }
