package bench

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/sleep"
)

const (
	scenarioCachePut   = "cache-put"
	scenarioCacheGet   = "cache-get"
	scenarioCacheWatch = "cache-watch"

	cacheKeys = 1000
	// cacheWindow is the number of puts by which the average watcher may lag before the publishers pause.
	cacheWindow = 4096
	// cacheDrainTimeout is how long after the end of a phase the watchers may still be behind before the run fails.
	cacheDrainTimeout = 30 * time.Second
)

func (p *params) usesCache() bool { return strings.HasPrefix(p.Scenario, "cache-") }

func cacheDefaults(watchers int) params {
	return params{
		Size: 256, Fanout: watchers, Publishers: 64, Durability: durabilityDurable,
		Duration: seconds(2 * time.Second), Warmup: seconds(500 * time.Millisecond),
	}
}

// cacheLoad runs a closed loop of cache requests on --publishers goroutines. Each value starts with its key's index.
type cacheLoad struct {
	*session

	cache            *client.Cache
	watchers         int64
	requests, events atomic.Int64
}

func (b *bench) runCache(ctx context.Context) (*report, error) {
	return b.withTarget(ctx, func(t target) (*report, error) {
		s, err := newSession(ctx, &b.p, t, b.progress)
		if err != nil {
			return nil, err
		}
		ctx, fail := context.WithCancelCause(ctx)
		var watches sync.WaitGroup
		l := &cacheLoad{session: s}
		var r *report
		if err = l.prepare(ctx, &watches, fail); err == nil {
			r, err = l.run(ctx)
		}
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		fail(nil)
		watches.Wait()
		return r, errors.Join(err, s.close())
	})
}

func (l *cacheLoad) open(c *client.Client) *client.Cache {
	return c.Cache(l.streams[0].Namespace, strings.TrimPrefix(l.streams[0].Name, wire.CacheLogPrefix))
}

// prepare fills the cache and starts the watchers.
func (l *cacheLoad) prepare(ctx context.Context, watches *sync.WaitGroup, fail func(error)) error {
	c, err := l.dial(ctx)
	if err != nil {
		return err
	}
	l.cache = l.open(c)
	var fill errgroup.Group
	fill.SetLimit(l.p.Publishers)
	for key := range cacheKeys {
		fill.Go(func() error { return l.put(ctx, key, make([]byte, l.p.Size)) })
	}
	if err := fill.Wait(); err != nil || l.p.Scenario != scenarioCacheWatch {
		return err
	}
	clients, err := l.dialMany(ctx, l.p.Conns)
	if err != nil {
		return err
	}
	l.watchers = int64(l.p.Fanout)
	for i := range l.p.Fanout {
		ready := make(chan struct{})
		watches.Go(func() { fail(l.watch(ctx, l.open(clients[i%len(clients)]), ready)) })
		select {
		case <-ready:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (l *cacheLoad) watch(ctx context.Context, c *client.Cache, ready chan struct{}) error {
	var last uint64
	return c.Watch(ctx, client.WatchConfig{}, func(e client.CacheEvent) error {
		if e.Kind == client.CacheReady {
			close(ready)
			return nil
		}
		if e.Kind != client.CachePut || e.Version <= last || len(e.Value) != l.p.Size {
			return fmt.Errorf("bench: unexpected %s at version %d after %d", e.Kind, e.Version, last)
		}
		last = e.Version
		l.events.Add(1)
		return nil
	})
}

func (l *cacheLoad) put(ctx context.Context, key int, value []byte) error {
	binary.BigEndian.PutUint16(value, uint16(key))
	_, err := l.cache.Put(ctx, strconv.Itoa(key), value, 0)
	return err
}

func (l *cacheLoad) get(ctx context.Context, key int, _ []byte) error {
	e, _, err := l.cache.Get(ctx, strconv.Itoa(key))
	if err == nil && (len(e.Value) != l.p.Size || int(binary.BigEndian.Uint16(e.Value)) != key) {
		err = fmt.Errorf("bench: key %d has a wrong value", key)
	}
	return err
}

func (l *cacheLoad) run(ctx context.Context) (*report, error) {
	var before int64
	l.progressCount = l.requests.Load
	m, err := l.measure(ctx, func(ctx context.Context, d time.Duration, _ uint64) error {
		before = l.requests.Load()
		return l.work(ctx, time.Now().Add(d))
	})
	if err != nil {
		return nil, err
	}
	m.published = l.requests.Load() - before
	m.delivered = m.published * max(l.watchers, 1)
	r := newReport(l.session, m)
	r.Published = l.requests.Load()
	r.Expected, r.Delivered = r.Published*max(l.watchers, 1), max(l.events.Load(), r.Published)
	return r, nil
}

func (l *cacheLoad) work(ctx context.Context, until time.Time) error {
	request := l.put
	if l.p.Scenario == scenarioCacheGet {
		request = l.get
	}
	var g errgroup.Group
	for worker := range l.p.Publishers {
		g.Go(func() (err error) {
			for value := make([]byte, l.p.Size); err == nil && time.Now().Before(until); {
				sent := l.clock.now()
				if err = request(ctx, int(l.requests.Add(1)%cacheKeys), value); err == nil {
					l.clock.record(worker, stamp{scheduledAt: sent}, l.clock.now())
					err = l.awaitWatchers(ctx, cacheWindow, until)
				}
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return l.awaitWatchers(ctx, 0, until)
}

func (l *cacheLoad) awaitWatchers(ctx context.Context, lag int64, end time.Time) error {
	for l.events.Load() < (l.requests.Load()-lag)*l.watchers {
		if time.Since(end) > cacheDrainTimeout {
			return errors.New("bench: the watchers did not receive every change")
		}
		if err := sleep.For(ctx, time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}
