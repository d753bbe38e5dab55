package main

import (
	"context"
	"errors"
	"flag"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// These match the defaults of `felix bench cache-*`.
const (
	kvKeys     = 1000
	kvWorkers  = 64
	kvWatchers = 100
	kvWindow   = 4096
)

var (
	_ = register("cache-put", kvScenario(1, func(ctx context.Context, b *bucket) (metrics, error) {
		return closedLoop(b.o, b.d, kvWorkers, func(int) error { return b.put(ctx) })
	}))
	_ = register("cache-get", kvScenario(1, kvGet))
	// Keep the maximum history per key. With less, a NATS watcher would skip overwritten values that Felix delivers.
	_ = register("cache-watch", kvScenario(jetstream.KeyValueMaxHistory, kvWatch))
)

// bucket is a NATS key-value bucket, reached through its leader.
type bucket struct {
	o        options
	d        *deployment
	kv       jetstream.KeyValue
	value    []byte
	requests atomic.Int64
}

func kvScenario(history uint8, run func(context.Context, *bucket) (metrics, error)) func(*flag.FlagSet) scenario {
	return func(*flag.FlagSet) scenario {
		return func(ctx context.Context, o options) (_ metrics, err error) {
			d, err := startJetStream(ctx, o)
			if err != nil {
				return nil, err
			}
			defer func() { err = errors.Join(err, d.stop()) }()
			b := &bucket{o: o, d: d, value: o.payload()}
			if err := b.create(ctx, history); err != nil {
				return nil, err
			}
			return run(ctx, b)
		}
	}
}

func (b *bucket) create(ctx context.Context, history uint8) error {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	js, err := b.d.connectJetStream()
	if err != nil {
		return err
	}
	defer js.Conn().Close()
	if _, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: streamName, History: history, Replicas: b.o.replicas}); err != nil {
		return err
	}
	stream, err := js.Stream(ctx, "KV_"+streamName)
	if err != nil {
		return err
	}
	if b.o.replicas > 1 {
		b.d.addr = stream.CachedInfo().Cluster.Leader
	}
	if b.kv, err = b.connect(ctx); err != nil {
		return err
	}
	return inParallel(kvWorkers, func(int) (err error) {
		for err == nil && b.requests.Load() < kvKeys {
			err = b.put(ctx)
		}
		return err
	})
}

func (b *bucket) connect(ctx context.Context) (jetstream.KeyValue, error) {
	js, err := b.d.connectJetStream()
	if err != nil {
		return nil, err
	}
	return js.KeyValue(ctx, streamName)
}

func (b *bucket) nextKey() string { return strconv.FormatInt(b.requests.Add(1)%kvKeys, 10) }

func (b *bucket) put(ctx context.Context) error {
	_, err := b.kv.Put(ctx, b.nextKey(), b.value)
	return err
}

func kvGet(ctx context.Context, b *bucket) (metrics, error) {
	measured := time.Now().Add(b.o.warmup)
	return closedLoop(b.o, b.d, kvWorkers, func(int) error {
		_, err := b.kv.Get(ctx, b.nextKey())
		if errors.Is(err, jetstream.ErrKeyNotFound) && time.Now().Before(measured) {
			return nil // ignore a missing key during the warm-up: followers serve reads and may not have every key yet
		}
		return err
	})
}

func kvWatch(ctx context.Context, b *bucket) (metrics, error) {
	kv, err := b.connect(ctx)
	if err != nil {
		return nil, err
	}
	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var events atomic.Int64
	b.requests.Store(0)
	for range kvWatchers {
		w, err := kv.WatchAll(ctx, jetstream.UpdatesOnly())
		if err != nil {
			return nil, err
		}
		readers.Go(func() {
			for range w.Updates() {
				events.Add(1)
			}
		})
	}
	await := func(lag int64) error {
		for start := time.Now(); events.Load() < (b.requests.Load()-lag)*kvWatchers; time.Sleep(time.Millisecond) {
			if time.Since(start) > timeout {
				return errors.New("the watchers did not receive every change")
			}
		}
		return nil
	}
	phase := func(d time.Duration) (int, error) {
		before, end := events.Load(), time.Now().Add(d)
		err := inParallel(kvWorkers, func(int) (err error) {
			for err == nil && time.Now().Before(end) {
				err = errors.Join(b.put(ctx), await(kvWindow))
			}
			return err
		})
		err = errors.Join(err, await(0))
		return int(events.Load() - before), err
	}
	if _, err := phase(b.o.warmup); err != nil {
		return nil, err
	}
	return b.d.measure(request{}, func() (int, error) { return phase(b.o.duration) })
}
