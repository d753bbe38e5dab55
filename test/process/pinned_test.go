//go:build chaos

package process

import (
	"context"
	"fmt"
	"sync"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/history"
)

// pinned is a publisher and a subscriber that use only one broker, even if it fails.
type pinned struct {
	w      *workload
	cancel context.CancelFunc
	over   sync.WaitGroup

	mu sync.Mutex
	// mu guards the following fields.
	refusals int
	err      error
}

// pinned starts a pinned client. It reconnects for every request, so that it never discovers another broker.
func (w *workload) pinned(stream string, m member) *pinned {
	w.t.Helper()
	ctx, cancel := context.WithCancel(w.ctx)
	p := &pinned{w: w, cancel: cancel}
	shard := history.Shard{Stream: stream}
	source := w.rec.Source(history.Source{Shard: shard, Unordered: true})
	w.mu.Lock()
	w.shards[shard] = true
	w.mu.Unlock()
	p.over.Go(func() {
		for n := uint64(1); w.c.pause(ctx, defaultPause); n++ {
			p.publish(ctx, stream, m, history.ID{Source: source, Number: n})
		}
	})
	p.over.Go(func() {
		for i := 0; w.c.pause(ctx, defaultPause); i++ {
			p.read(ctx, shard, m, i)
		}
	})
	return p
}

// publish publishes one record with a new client.
func (p *pinned) publish(ctx context.Context, stream string, m member, id history.ID) {
	cl, err := client.Dial(ctx, p.config(m))
	if err != nil {
		return
	}
	defer func() { _ = cl.Close() }() // the publish has completed
	note := p.w.rec.Publish(id)
	r, err := cl.Publish(ctx, streamOf(stream), client.Message{Payload: id.Payload(100)})
	if ctx.Err() != nil {
		return
	}
	p.w.recordOutcome(inflight{note: note}, r, err, &flow{stream: stream}, &ackCounter{})
	if err != nil {
		p.mu.Lock()
		p.refusals++
		p.err = err
		p.mu.Unlock()
	}
}

// read briefly reads the records that the broker reports as committed. Receiving none is not an error.
func (p *pinned) read(ctx context.Context, shard history.Shard, m member, round int) {
	cl, err := client.Dial(ctx, p.config(m))
	if err != nil {
		return
	}
	defer func() { _ = cl.Close() }() // the deliveries are already recorded
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	// Redirects are not followed, so subscribing fails if another broker leads.
	owners, err := cl.ShardOwners(ctx, streamOf(shard.Stream))
	if err != nil || len(owners) == 0 || owners[0].NodeID != m.node() {
		return
	}
	sub, err := cl.Subscribe(ctx, streamOf(shard.Stream), client.SubscribeConfig{Start: client.Latest(), NoReconnect: true})
	if err != nil {
		return
	}
	reading := p.w.rec.Reader(history.Reader{
		Name: fmt.Sprintf("pinned to %s, %d", m.node(), round), Shard: shard, Via: m.node(), Start: sub.StartOffset(),
	})
	for {
		events, err := sub.NextBatch(ctx)
		if err != nil {
			return
		}
		for i := range events {
			if err := deliver(reading, &events[i]); err != nil {
				p.w.fail(fmt.Errorf("%s, pinned reader: %w", shard, err))
				return
			}
		}
	}
}

func (p *pinned) config(m member) client.Config {
	cfg := p.w.c.clientConfig(m)
	cfg.PublishTimeout = 10 * time.Second
	return cfg
}

// refused returns the number of failed publishes, and last the most recent error.
func (p *pinned) refused() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.refusals
}

func (p *pinned) last() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

func (p *pinned) stop() {
	p.cancel()
	p.over.Wait()
}
