package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/history"
	"felix.dev/felix/internal/testkit/workload"
)

// startGroup runs two consumers that acknowledge most records, and reject or abandon the others.
func (w *runLoad) startGroup() {
	const stream = "jobs"
	r, h := w.r, new(history.Group)
	w.create(stream, "Quorum")
	w.startPublisher(w.client, stream, time.Second, func(id history.ID) { h.Published(id.String()) })
	for range 2 {
		g, rng := w.dial(r.brokers...).Group(clientName(stream), "workers"), r.fork()
		w.readers.repeat(rng, 500*time.Millisecond, func(ctx context.Context) { w.Poll(ctx, g, 2*time.Second, rng, h) })
	}
	w.checks = append(w.checks, func() {
		w.readFinal(stream)
		r.within(syncLimit, "the group handles every record", func(context.Context) error { return h.Check() })
	})
}

func (w *runLoad) startCache() {
	r, h, name := w.r, new(history.Cache), adminName("cache").CacheName()
	testkit.Must(r.t, r.administer("", func(ctx context.Context, a *admin.Client) error {
		_, _, err := a.CreateCache(ctx, admin.CacheSpec{CacheName: name, Durability: "Quorum"}, "")
		return err
	}))
	for i := range 3 {
		cache, rng := w.dial(r.brokers...).Cache(namespace, name.Cache), r.fork()
		w.writers.Go(func() { h.Work(w.writers.ctx, cache, rng, 500*time.Millisecond, i == 0) })
	}
	w.readers.Go(func() {
		if err := h.Watch(w.readers.ctx, w.client.Cache(namespace, name.Cache)); err != nil {
			r.t.Error(err)
		}
	})
	w.checks = append(w.checks, func() {
		testkit.Must(r.t, h.Check())
		r.within(syncLimit, "the watch delivers every put", func(context.Context) error {
			if !h.WatchComplete() && !r.t.Failed() {
				return errors.New("a put is missing")
			}
			return nil
		})
	})
}

// startCommits commits events that also store themselves under one key. The key must always have the newest event.
func (w *runLoad) startCommits() {
	const stream, key = "orders", "last"
	r, c := w.r, w.dial(w.r.brokers...)
	w.create(stream, "Quorum")
	id := history.ID{Source: w.Source(history.Source{Shard: shardOf(stream), Unordered: true})}
	w.writers.repeat(r.fork(), time.Second, func(ctx context.Context) {
		id.Number++
		event, p := id.Payload(0), w.Publish(id)
		offset, err := c.Commit(ctx, clientName(stream), client.Commit{EntityKey: []byte(key), Event: event, Changes: []client.StateChange{{Key: key, Value: event}}})
		if workload.Settle(ctx, p, offset, err); err != nil {
			return
		}
		v, err := w.client.State(ctx, clientName(stream), []byte(key), key)
		if err == nil && (!v.Found || v.Version < offset || v.Version == offset && !bytes.Equal(v.Value, event)) {
			r.t.Errorf("after the commit at offset %d, the state is %+v", offset, v)
		}
	})
	w.checks = append(w.checks, func() {
		records := w.readFinal(stream).Records
		if len(records) == 0 {
			return
		}
		last := slices.Max(slices.Collect(maps.Keys(records)))
		r.within(syncLimit, "the state has the last commit", func(ctx context.Context) error {
			v, err := w.client.State(ctx, clientName(stream), []byte(key), key)
			if err == nil && (v.Version != last || !bytes.Equal(v.Value, records[last].Payload(0))) {
				err = fmt.Errorf("the last event is at offset %d, but the state is %+v", last, v)
			}
			return err
		})
	})
}
