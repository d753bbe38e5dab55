package broker

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/relay"
	"felix.dev/felix/broker/server"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// relayOpenWait is how long a client waits for a stream that is not open yet.
const relayOpenWait = 5 * time.Second

// relayed are the streams of a relay: those of upstream that somebody uses.
type relayed struct {
	*directory

	relay *relay.Relay
	pool  *relayPool
	log   *slog.Logger
	self  string // its name among all relays
	show  func(*relay.Stream) *served

	mu     sync.Mutex // guards opened, and changes of the directory
	opened map[stream.Name]*relay.Stream
}

// openRelay begins to relay.
func (b *Broker) openRelay() error {
	cfg := b.cfg.Relay
	d := &relayed{directory: newDirectory(), log: b.log, self: b.cfg.NodeID + "." + rand.Text()[:8], show: b.relayedStream, opened: make(map[stream.Name]*relay.Stream)}
	shard := b.cfg.shardConfig()
	shard.Now = b.cfg.Now
	var err error
	d.relay, err = relay.New(relay.Config{
		Client: func(tenant string) (client.Config, error) { return cfg.Upstream.client(tenant, &b.cfg) },
		Self:   d.self, Shard: shard, Gone: d.gone, Grown: d.grown,
		IdleTimeout: time.Duration(cfg.IdleTimeout), HistoryReaders: cfg.HistoryReaders, Backfill: cfg.Backfill, RingBytes: cfg.RingBytes,
		MaxStreams: b.cfg.Limits.MaxStreams, Metrics: b.metrics, Log: b.log,
	})
	if err != nil {
		return err
	}
	d.pool = newRelayPool(&b.cfg)
	d.brokers = d.pool.brokers
	b.relayed, b.streams, b.changes = d, d.directory, relayChanges{}
	return nil
}

// Stream implements server.Directory: a stream that is not open is asked for upstream.
func (d *relayed) Stream(name stream.Name) (*stream.Stream, error) {
	if st, err := d.directory.Stream(name); err == nil {
		return st, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), relayOpenWait)
	defer cancel()
	s, err := d.relay.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	return d.add(s), nil
}

// describe implements server.Config.Describe.
func (d *relayed) describe(name stream.Name, via []string) (server.Description, error) {
	ctx, cancel := context.WithTimeout(context.Background(), relayOpenWait)
	defer cancel()
	got, err := d.relay.Describe(ctx, name, via)
	if err != nil {
		return server.Description{}, err
	}
	out := server.Description{Shards: got.Count, Routing: got.Routing}
	if got.Details != nil {
		out.Details = *got.Details
	}
	return out, nil
}

// add serves a stream, unless it is over again.
func (d *relayed) add(s *relay.Stream) *stream.Stream {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.opened[s.Name] == s {
		if st, err := d.directory.Stream(s.Name); err == nil {
			return st
		}
	}
	v := d.show(s)
	if !s.Retired() {
		d.opened[s.Name] = s
		d.publish(v.entry.Spec.Name, v)
	}
	return v.stream
}

// grown serves the shards that were added to a stream.
func (d *relayed) grown(s *relay.Stream) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.opened[s.Name] != s {
		return
	}
	if st, err := d.directory.Stream(s.Name); err == nil && len(st.Places()) < len(s.Places()) {
		d.publish(relayedName(s.Name), d.show(s))
	}
}

// gone serves a stream no longer.
func (d *relayed) gone(s *relay.Stream) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.opened[s.Name] == s {
		delete(d.opened, s.Name)
		d.publish(relayedName(s.Name), nil)
	}
}

func relayedName(n stream.Name) catalog.Name {
	return catalog.Name{Tenant: n.Tenant, Namespace: n.Namespace, Stream: n.Stream}
}

// relayedStream is a stream as operators see it: a relay holds its newest records in memory.
func (b *Broker) relayedStream(s *relay.Stream) *served {
	mirrors := s.Mirrors()
	v := &served{
		entry: catalog.Entry{Spec: catalog.StreamSpec{
			Name: relayedName(s.Name), Shards: uint32(len(mirrors)), Durability: catalog.Memory, Routing: s.Routing,
		}},
		stream: stream.NewStream(s.Name, "", stream.Memory, s.Routing, s.Places()[:len(mirrors)]), // s may grow meanwhile
	}
	for i, m := range mirrors {
		h := &health{log: b.log.With(slog.String("stream", s.Name.String()), slog.Int("shard", i)), m: b.metrics}
		v.shards = append(v.shards, openShard{Shard: m, health: h, hidden: func() uint64 { return s.Hidden(i) }})
	}
	return v
}

// check is what /readyz says of upstream. A relay that cannot reach it stays in service:
// its readers wait here as well as anywhere.
func (d *relayed) check() admin.Check {
	c := admin.Check{Name: "upstream", Ready: true}
	trouble := d.relay.Trouble()
	for _, tenant := range slices.Sorted(maps.Keys(trouble)) {
		if c.Message != "" {
			c.Message += "; "
		}
		c.Message += fmt.Sprintf("tenant %s: %v", tenant, trouble[tenant])
	}
	return c
}

// beginShutdown sends readers to the other relays, or ends them.
func (d *relayed) beginShutdown(ctx context.Context) { d.relay.Drain(ctx, d.pool.others()) }

// finishShutdown leaves upstream.
func (d *relayed) finishShutdown() {
	d.relay.Close()
	d.pool.close()
}

// relayChanges refuses changes of streams: they are made upstream.
type relayChanges struct{}

func (relayChanges) refusal() error {
	return &stream.Error{
		Code: wire.CodeInvalidRequest, Retry: wire.RetryFatal,
		Message: "this is a relay: create, update and delete streams on the upstream brokers",
	}
}

func (c relayChanges) create(context.Context, catalog.Owner, catalog.StreamSpec, string) (*served, bool, error) {
	return nil, false, c.refusal()
}

func (c relayChanges) update(context.Context, catalog.Name, catalog.Change) (*served, error) {
	return nil, c.refusal()
}

func (c relayChanges) remove(context.Context, catalog.Name, catalog.Condition) error {
	return c.refusal()
}
