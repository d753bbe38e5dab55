package relay

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/iolock"
)

const (
	// readersWait is how long the readers of a stream that is over may take to come to its end.
	readersWait = 30 * time.Second
	readersPoll = 20 * time.Millisecond
)

// Stream is a stream of upstream that is open here.
type Stream struct {
	Name    stream.Name
	Routing wire.Routing

	relay   *Relay
	details atomic.Pointer[wire.StreamDetails] // nil: upstream is too old to say
	asked   time.Time                          // when upstream was last asked for it; the keeper's
	once    iolock.Once
	retired chan struct{} // closed when it is not served any more

	opened    atomic.Pointer[[]*shard]  // replaced under growing
	growing   iolock.Mutex              // also held to close retired, so that a retired stream gains no shards
	grown     atomic.Pointer[time.Time] // when shards were last added; nil if never
	refreshed atomic.Pointer[refresh]

	incarnation atomic.Pointer[string] // set by the first Relay.Mirror
}

// Places are those of its shards, in order.
func (s *Stream) Places() []stream.Place {
	shards := s.shards()
	out := make([]stream.Place, len(shards))
	for i, k := range shards {
		out[i] = k
	}
	return out
}

// Mirrors are its shards as they are read here, in order.
func (s *Stream) Mirrors() []*stream.Shard {
	shards := s.shards()
	out := make([]*stream.Shard, len(shards))
	for i, k := range shards {
		out[i] = k.mirror
	}
	return out
}

// Hidden counts the offsets of a shard that were passed over, not received.
func (s *Stream) Hidden(shard int) uint64 { return s.shards()[shard].jumped.Load() }

// ask finds a stream upstream and makes what is served of it.
func (r *Relay) ask(ctx context.Context, name stream.Name) (*Stream, error) {
	d, err := r.look(ctx, name, openAge, nil)
	if err != nil {
		return nil, err
	}
	c, err := r.client(ctx, name.Tenant)
	if err != nil {
		return nil, err
	}
	s := &Stream{Name: name, Routing: d.Routing, relay: r, asked: time.Now(), retired: make(chan struct{})}
	s.details.Store(d.Details)
	if err := s.openShards(c, d.Count); err != nil {
		return nil, err
	}
	return s, nil
}

// queueOf bounds how far readers may lag behind: what the stream has set counts here as
// it does upstream. That readers hold publishers up is upstream's to say alone: it is
// there that publishers wait.
func queueOf(own stream.Queue, d *wire.StreamDetails) stream.Queue {
	if d == nil {
		return own
	}
	own.Entries, own.Bytes = cmp.Or(d.QueueEntries, own.Entries), cmp.Or(d.QueueBytes, own.Bytes)
	if f, ok := stream.ParseOnFull(d.OnFull); ok && f != stream.DropNew {
		own.OnFull = f
	}
	return own
}

// discard gives up a stream that nobody has used.
func (s *Stream) discard() { discardShards(s.shards()) }

func discardShards(shards []*shard) {
	for _, k := range shards {
		_ = k.mirror.CloseLog() // a history has nothing to close
		k.forwarder.Close()
	}
}

// retire ends a stream here: whoever asks for it next asks upstream.
func (s *Stream) retire(reason stream.EndReason, why string) {
	s.once.Do(func() {
		r := s.relay
		s.growing.Lock()
		close(s.retired)
		s.growing.Unlock()
		r.cfg.Log.Info("stopped relaying stream", slog.String("stream", s.Name.String()), slog.String("why", why))
		r.forget(s)
		r.cfg.Gone(s)
		r.cfg.Metrics.Relay.Streams.Dec()
		if !r.begin(func() { s.close(reason) }) {
			s.discard()
		}
	})
}

// close ends the shards of a stream and waits for their readers.
func (s *Stream) close(reason stream.EndReason) {
	ctx, cancel := context.WithTimeout(s.relay.life, readersWait)
	defer cancel()
	for _, k := range s.shards() {
		k.stopFeeding()
		_ = k.mirror.Close(ctx, reason) // nothing is unconfirmed in a mirror's queue
	}
	tick := time.NewTicker(readersPoll)
	defer tick.Stop()
	for _, k := range s.shards() {
		for ctx.Err() == nil && k.mirror.Info().Subscriptions > 0 {
			select {
			case <-tick.C:
			case <-ctx.Done():
			}
		}
		_ = k.mirror.CloseLog() // a history has nothing to close
		k.forwarder.Close()
	}
}

// Retired says that it is not served any more.
func (s *Stream) Retired() bool {
	select {
	case <-s.retired:
		return true
	default:
		return false
	}
}
