//go:build chaos

package chaoskit

import (
	"context"
	"fmt"
	"sync"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/history"
	"felix.dev/felix/internal/testkit/workload"
)

// Pinned is a publisher and a subscriber that use only one broker, even if it fails.
type Pinned struct {
	w      *Load
	cancel context.CancelFunc
	over   sync.WaitGroup

	mu sync.Mutex
	// mu guards the following fields.
	refusals int
	err      error
}

// Pinned starts a pinned client. It reconnects for every request, so that it never discovers another broker.
func (w *Load) Pinned(stream string, m Member) *Pinned {
	w.t.Helper()
	ctx, cancel := context.WithCancel(w.ctx)
	p := &Pinned{w: w, cancel: cancel}
	shard := history.Shard{Stream: stream}
	w.shards[stream] = max(w.shards[stream], 1)
	p.over.Go(func() {
		for w.Cluster.Pause(ctx, DefaultPause) {
			p.publish(ctx, stream, m)
		}
	})
	p.over.Go(func() {
		for i := 0; w.Cluster.Pause(ctx, DefaultPause); i++ {
			p.read(ctx, shard, m, i)
		}
	})
	return p
}

// publish publishes one record with a new client.
func (p *Pinned) publish(ctx context.Context, stream string, m Member) {
	cl, err := client.Dial(ctx, p.config(m))
	if err != nil {
		return
	}
	defer func() { _ = cl.Close() }() // the publish has completed
	err = p.w.rec.Probe(ctx, cl, stream)
	if ctx.Err() != nil {
		return
	}
	p.w.requireTransient(stream, err)
	if err != nil {
		p.mu.Lock()
		p.refusals++
		p.err = err
		p.mu.Unlock()
	}
}

// read briefly reads the records that the broker reports as committed. Receiving none is not an error.
func (p *Pinned) read(ctx context.Context, shard history.Shard, m Member, round int) {
	cl, err := client.Dial(ctx, p.config(m))
	if err != nil {
		return
	}
	defer func() { _ = cl.Close() }() // the deliveries are already recorded
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	// Redirects are not followed, so subscribing fails if another broker leads.
	owners, err := cl.ShardOwners(ctx, workload.Stream(shard.Stream))
	if err != nil || len(owners) == 0 || owners[0].NodeID != m.NodeID() {
		return
	}
	sub, err := cl.Subscribe(ctx, workload.Stream(shard.Stream), client.SubscribeConfig{Start: client.Latest(), NoReconnect: true})
	if err != nil {
		return
	}
	reading := p.w.rec.Reader(history.Reader{
		Name: fmt.Sprintf("pinned to %s, %d", m.NodeID(), round), Shard: shard, Via: m.NodeID(), Start: sub.StartOffset(),
	})
	_ = p.w.rec.Receive(ctx, sub, reading) // the timeout or a fault ends it
}

func (p *Pinned) config(m Member) client.Config {
	cfg := p.w.Cluster.ClientConfig(m)
	cfg.PublishTimeout = 10 * time.Second
	return cfg
}

// Refused returns the number of failed publishes.
func (p *Pinned) Refused() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.refusals
}

// Last returns the error of the most recent failed publish.
func (p *Pinned) Last() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

// Stop ends both clients and waits for them.
func (p *Pinned) Stop() {
	p.cancel()
	p.over.Wait()
}
