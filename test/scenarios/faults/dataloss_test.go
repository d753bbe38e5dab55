package faults_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// loseData empties the broker's volume and runs refill before the devices and the relay can reconnect.
func (e *deviceEnv) loseData(at *simcluster.Node, refill func()) {
	host := deviceHost
	if at != e.core {
		host = at.Name
	}
	e.cluster.Net.Isolate(host)
	e.core.Stop()
	e.core.ReplaceVolume()
	e.core.Start()
	e.admin = e.core.Admin()
	refill()
	e.cluster.Net.Rejoin(host)
}

func series(prefix string, from, to int) (out []string) {
	for i := from; i <= to; i++ {
		out = append(out, fmt.Sprint(prefix, i))
	}
	return out
}

func (e *deviceEnv) publishAll(payloads []string) {
	e.write(func(c *client.Client) {
		for _, p := range payloads {
			_, err := c.Publish(bounded(e.t), e.stream, client.Message{Payload: []byte(p)})
			testkit.Must(e.t, err)
		}
	})
}

func expectPayloads(t *testing.T, sub *client.Subscription, want []string) {
	t.Helper()
	var got []string
	for range want {
		event, err := sub.Next(outlasting(t, 0))
		if err != nil || event.Gap != 0 {
			t.Fatalf("after %q: gap %d, error %v", got, event.Gap, err)
		}
		got = append(got, string(event.Payload))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSubscribersDetectDataLoss(t *testing.T) {
	testkit.Long(t)
	for name, published := range map[string]int{"longer stream": 50, "equal stream": 20, "shorter stream": 5} {
		t.Run(name, func(t *testing.T) {
			atBrokerAndRelay(t, func(t *testing.T, e *deviceEnv, at *simcluster.Node) {
				c, recreations := e.device(at), 0
				sub := subscribe(t, c, e.stream, client.SubscribeConfig{SkipLost: true, OnRecreated: func() { recreations++ }})
				strict := subscribe(t, c, e.stream, client.SubscribeConfig{})
				notified := subscribe(t, c, e.stream, client.SubscribeConfig{OnRecreated: func() {}})
				e.publishAll(series("a-", 1, 20))
				for _, s := range []*client.Subscription{sub, strict, notified} {
					expectPayloads(t, s, series("a-", 1, 20))
				}
				e.loseData(at, func() {
					e.create("s")
					e.publishAll(series("b-", 1, published))
				})
				expectPayloads(t, sub, series("b-", 1, published))
				if event, err := strict.Next(outlasting(t, 0)); !errors.Is(err, client.ErrStreamRecreated) {
					t.Errorf("Next with the default settings: got %q, %v, want ErrStreamRecreated", event.Payload, err)
				}
				if published >= 20 {
					expectPayloads(t, notified, series("b-", 1, published))
				}
				if recreations != 1 {
					t.Errorf("OnRecreated was called %d times, want once", recreations)
				}
				expectPayloads(t, subscribe(t, c, e.stream, client.SubscribeConfig{Start: client.Earliest()}), series("b-", 1, published))
			})
		})
	}
}

func TestSubscriberComparesARestoredStreamWithItsHistory(t *testing.T) {
	for name, tt := range map[string]struct {
		read      string
		resumesAt int
	}{"same records": {"a-", 3}, "other records": {"b-", 1}} {
		t.Run(name, func(t *testing.T) {
			atBrokerAndRelay(t, func(t *testing.T, e *deviceEnv, at *simcluster.Node) {
				e.publishAll(series("a-", 1, 5))
				name := admin.Name{Tenant: tenant, Namespace: namespace, Stream: "s"}
				original, err := e.admin.Stream(bounded(t), name)
				testkit.Must(t, err)
				backup, err := e.admin.ReadLog(bounded(t), admin.ShardRef{Name: name, Incarnation: original.Incarnation}, 0)
				testkit.Must(t, err)
				e.loseData(at, func() {
					e.create("s")
					e.publishAll(series(tt.read, 1, 2))
				})
				recreations := 0
				sub := subscribe(t, e.device(at), e.stream, client.SubscribeConfig{Start: client.Earliest(), OnRecreated: func() { recreations++ }})
				expectPayloads(t, sub, series(tt.read, 1, 2))
				e.loseData(at, func() {
					s, err := e.admin.BeginRestore(bounded(t), admin.RestoreRequest{Spec: original.Spec, Source: "backup", FirstOffsets: []uint64{0}})
					testkit.Must(t, err)
					_, err = e.admin.ImportLog(bounded(t), admin.ShardRef{Name: name, Incarnation: s.Incarnation}, backup.Records)
					testkit.Must(t, err)
					_, err = e.admin.FinishRestore(bounded(t), name, admin.FinishRestoreRequest{Incarnation: s.Incarnation, NextOffsets: []uint64{5}})
					testkit.Must(t, err)
				})
				expectPayloads(t, sub, series("a-", tt.resumesAt, 5))
				if recreations != 1 {
					t.Errorf("OnRecreated was called %d times, want once", recreations)
				}
			})
		})
	}
}

func TestCacheWatchResetsAfterDataLoss(t *testing.T) {
	atBrokerAndRelay(t, func(t *testing.T, e *deviceEnv, at *simcluster.Node) {
		fill := func(keys []string) {
			_, _, err := e.admin.CreateCache(bounded(t), admin.CacheSpec{CacheName: admin.CacheName{Tenant: tenant, Namespace: namespace, Cache: "c"}}, "")
			testkit.Must(t, err)
			e.write(func(c *client.Client) {
				for _, key := range keys {
					_, err := c.Cache(namespace, "c").Put(bounded(t), key, []byte("v"), 0)
					testkit.Must(t, err)
				}
			})
		}
		fill(series("old", 1, 3))
		var mu sync.Mutex
		view := map[string]bool{}
		ctx, stop := context.WithCancel(t.Context())
		var watching sync.WaitGroup
		defer watching.Wait()
		defer stop()
		cache := e.device(at).Cache(namespace, "c")
		watching.Go(func() {
			err := cache.Watch(ctx, client.WatchConfig{Snapshot: true}, func(event client.CacheEvent) error {
				mu.Lock()
				defer mu.Unlock()
				switch event.Kind {
				case client.CacheReset:
					clear(view)
				case client.CachePut:
					view[event.Key] = true
				default:
				}
				return nil
			})
			if ctx.Err() == nil {
				t.Errorf("the watch ended: %v", err)
			}
		})
		expect := func(after time.Duration, want []string) {
			time.Sleep(after)
			mu.Lock()
			defer mu.Unlock()
			if got := slices.Sorted(maps.Keys(view)); !slices.Equal(got, want) {
				t.Errorf("the watcher has %q, want %q", got, want)
			}
		}
		expect(time.Second, series("old", 1, 3))
		e.loseData(at, func() { fill(series("new", 1, 6)) })
		expect(3*time.Minute, series("new", 1, 6))
	})
}

func TestSkipLostWaitsForRemovedShard(t *testing.T) {
	atBrokerAndRelay(t, func(t *testing.T, e *deviceEnv, at *simcluster.Node) {
		e.setShards(2)
		c, removals := e.device(at), 0
		skipping := subscribe(t, c, e.stream, client.SubscribeConfig{Shard: 1, SkipLost: true, OnShardRemoved: func() { removals++ }})
		strict := subscribe(t, c, e.stream, client.SubscribeConfig{Shard: 1})
		e.publishTo(1, 2)
		expectPayloads(t, skipping, []string{"x", "x"})
		expectPayloads(t, strict, []string{"x", "x"})
		e.loseData(at, func() { e.create("s") })
		if _, err := strict.Next(outlasting(t, 0)); !errors.Is(err, client.ErrStreamRecreated) {
			t.Errorf("without SkipLost: got %v, want ErrStreamRecreated", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		if _, err := skipping.Next(ctx); !errors.Is(err, context.DeadlineExceeded) || removals != 1 {
			t.Fatalf("got %v and %d calls of OnShardRemoved, want a wait and one call", err, removals)
		}
		e.setShards(2)
		e.publishTo(1, 3)
		expectPayloads(t, skipping, []string{"x", "x", "x"})
	})
}

func TestWatchErrorNamesDeletedCache(t *testing.T) {
	atBrokerAndRelay(t, func(t *testing.T, e *deviceEnv, at *simcluster.Node) {
		_, _, err := e.admin.CreateCache(bounded(t), admin.CacheSpec{CacheName: admin.CacheName{Tenant: tenant, Namespace: namespace, Cache: "c"}}, "")
		testkit.Must(t, err)
		err = e.device(at).Cache(namespace, "c").Watch(outlasting(t, 0), client.WatchConfig{}, func(client.CacheEvent) error {
			e.loseData(at, func() {})
			return nil
		})
		if text := fmt.Sprint(err); !strings.Contains(text, "the cache no longer exists") || strings.Contains(text, "cache~") || strings.Contains(text, "stream not found") {
			t.Errorf("got %q, want an error about the cache", text)
		}
	})
}
