package broker_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func cacheSpec(name, durability string, shards uint32) admin.StreamSpec {
	return admin.CacheSpec{CacheName: named(name).CacheName(), Durability: durability, Shards: shards}.Entry()
}

// testWatch is a watch that stalls until the test reads its next event.
type testWatch struct {
	t      *testing.T
	events chan client.CacheEvent
	err    error // set before events is closed
}

func startWatch(t *testing.T, c *client.Cache, cfg client.WatchConfig) *testWatch {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testWait)
	w := &testWatch{t: t, events: make(chan client.CacheEvent)}
	go func() {
		defer close(w.events)
		w.err = c.Watch(ctx, cfg, func(e client.CacheEvent) error {
			e.Value = bytes.Clone(e.Value[:min(len(e.Value), 16)])
			w.events <- e
			return nil
		})
	}()
	t.Cleanup(func() {
		cancel()
		for open := true; open; {
			_, open = <-w.events
		}
	})
	return w
}

func (w *testWatch) expect(events ...string) {
	w.t.Helper()
	for _, want := range events {
		e, open := <-w.events
		if !open {
			w.t.Fatalf("want %q, but the watch ended: %v", want, w.err)
		}
		if got := strings.TrimSpace(fmt.Sprintf("%s %s %s", e.Kind, e.Key, e.Value)); got != want {
			w.t.Fatalf("got %q, want %q", got, want)
		}
	}
}

func putKey(t *testing.T, c *client.Cache, key, value string) uint64 {
	t.Helper()
	version, err := c.Put(t.Context(), key, []byte(value), 0)
	testkit.Must(t, err)
	return version
}

func expectKey(t *testing.T, c *client.Cache, key, value string, version uint64) {
	t.Helper()
	if e, found, err := c.Get(t.Context(), key); !found || string(e.Value) != value || e.Version != version {
		t.Fatalf("get %s: %.20q at version %d, %t, %v; want %.20q at %d", key, e.Value, e.Version, found, err, value, version)
	}
}

// exerciseCache uses every operation on the keys below p, and leaves p+"a" set to "2".
func exerciseCache(t *testing.T, c *client.Cache, p string) (version uint64) {
	t.Helper()
	ctx := t.Context()
	first := putKey(t, c, p+"a", "")
	expectKey(t, c, p+"a", "", first)
	w := startWatch(t, c, client.WatchConfig{Prefix: p, Snapshot: true})
	w.expect("put "+p+"a", "ready")
	putKey(t, c, "unwatched", "x")
	_, err := c.PutIfAbsent(ctx, p+"a", nil, 0)
	if conflict, ok := errors.AsType[*client.CacheConflictError](err); !ok || !conflict.Exists || conflict.Version != first {
		t.Fatalf("put if absent: %v", err)
	}
	version, err = c.PutIfVersion(ctx, p+"a", []byte("2"), 0, first)
	testkit.Must(t, err)
	w.expect("put " + p + "a 2")
	testkit.Must(t, c.DeleteIfVersion(ctx, p+"b", putKey(t, c, p+"b", "3")))
	w.expect("put "+p+"b 3", "delete "+p+"b")
	_, err = c.Add(ctx, p+"b", -4)
	testkit.Must(t, err)
	if _, found, err := c.Delete(ctx, p+"b"); found || err != nil {
		t.Fatalf("delete an absent key: %t, %v", found, err)
	}
	if n, found, err := c.Counter(ctx, p+"b"); n != -4 || !found {
		t.Fatalf("counter: %d, %t, %v", n, found, err)
	}
	_, err = c.Put(ctx, p+"c", nil, time.Millisecond)
	testkit.Must(t, err)
	w.expect("put "+p+"c", "delete "+p+"c")
	return version
}

func TestCacheStandaloneAndRelayed(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := startCore(t)
		spec := cacheSpec("s", "Durable", 3)
		createStream(t, core, spec)
		relay := c.AddRelay("relay", []*simcluster.Node{core}).Start()
		direct := core.Client(func(cfg *client.Config) { cfg.Transport = client.TransportTCP }).Cache("default", "s")
		relayed := relay.Client().Cache("default", "s")
		version := exerciseCache(t, direct, "direct/")
		exerciseCache(t, relayed, "relayed/")
		for reason, size := range map[string][2]int{wire.ReasonCacheKeyTooLarge: {wire.MaxCacheKey + 1, 0}, wire.ReasonCacheValueTooLarge: {1, wire.MaxCacheValue + 1}} {
			_, err := direct.Put(ctx, strings.Repeat("k", size[0]), make([]byte, size[1]), 0)
			if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeLimitExceeded || e.Reason != reason {
				t.Errorf("want %s, got %v", reason, err)
			}
		}

		w := startWatch(t, relayed, client.WatchConfig{Key: "k"})
		w.expect("ready")
		core.Stop()
		core.Start()
		expectKey(t, direct, "direct/a", "2", version)
		putKey(t, direct, "k", "restarted")
		w.expect("put k restarted")
		testkit.Must(t, core.Broker().Admin().DeleteStream(ctx, spec.Name))
		if e, open := <-w.events; open || !errors.Is(w.err, io.EOF) {
			t.Errorf("after the deletion: %+v, %v", e, w.err)
		}
	})
}

func TestCacheInClusterBehindOneAddress(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t)
		c.lead(c.z)
		createStream(t, c.a, cacheSpec("quorum", "Quorum", 2))
		createStream(t, c.a, cacheSpec("durable", "Durable", 3))
		quorum, durable := c.client().Cache("default", "quorum"), c.client().Cache("default", "durable")
		version := exerciseCache(t, quorum, "q/")
		versions := map[string]uint64{}
		for key := range strings.FieldsSeq("a b c d e f g h i j") {
			versions[key] = putKey(t, durable, key, key)
		}
		w := startWatch(t, quorum, client.WatchConfig{Key: "k"})
		w.expect("ready")

		testkit.Must(t, c.a.Broker().ClusterAPI().SetDraining(bounded(t), "z", true))
		testkit.Eventually(t, "the Durable shard moves", func() bool { return c.a.Broker().Cluster().State().ShardsOwnedBy("z") == 0 })
		c.z.Stop()
		expectKey(t, quorum, "q/a", "2", version)
		for key, version := range versions {
			expectKey(t, durable, key, key, version)
		}
		putKey(t, quorum, "k", "moved")
		w.expect("put k moved")
	})
}

func TestCacheCompactionKeepsValuesAndResetsOldWatches(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, _, core := startCore(t)
		spec := cacheSpec("c", "Durable", 1)
		spec.Cache.HistoryBytes = 64 << 10
		createStream(t, core, spec)
		c := core.Client().Cache("default", "c")
		putKey(t, c, "cold", "1")
		for range 20 {
			putKey(t, c, "hot", strings.Repeat(" ", 32<<10))
		}
		core.Stop()
		core.Start()
		testkit.Eventually(t, "compaction", func() bool {
			st, err := core.Broker().Admin().Stream(ctx, spec.Name)
			return err == nil && st.Shards[0].OldestOffset > 10
		})
		expectKey(t, c, "cold", "1", 0)
		startWatch(t, c, client.WatchConfig{From: map[uint32]uint64{0: 0}}).expect("reset", "put cold 1", "put hot", "ready")
	})
}

func TestCachePermissionsAreThoseOfItsFelixCache(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := startCore(t)
		spec := cacheSpec("s", "Durable", 1)
		spec.Owner = admin.Owner{Namespace: "shop", Name: "sessions", UID: "1"}
		createStream(t, core, spec)
		for _, b := range []*simcluster.Node{core, c.AddRelay("relay", []*simcluster.Node{core}).Start()} {
			for cache, want := range map[string]string{"s": "shop/sessions", "unowned": tenant + "/unowned"} {
				if namespace, name, err := b.Broker().CacheObject(ctx, tenant, "default", cache); namespace+"/"+name != want {
					t.Errorf("%s: got %s/%s, %v; want %s", b.Name, namespace, name, err, want)
				}
			}
		}
	})
}
