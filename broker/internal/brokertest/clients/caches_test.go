package clients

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
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// testWatch is a watch that stalls until the test reads its next event.
type testWatch struct {
	t      *testing.T
	events chan client.CacheEvent
	err    error // set before events is closed
}

func startWatch(t *testing.T, c *client.Cache, cfg client.WatchConfig) *testWatch {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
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

// exerciseCache uses every operation on the keys below p, and leaves p+"a" set to "2".
func exerciseCache(t *testing.T, c *client.Cache, p string) (version uint64) {
	t.Helper()
	ctx := t.Context()
	first := brokertest.PutKey(t, c, p+"a", "")
	brokertest.ExpectKey(t, c, p+"a", "", first)
	w := startWatch(t, c, client.WatchConfig{Prefix: p, Snapshot: true})
	w.expect("put "+p+"a", "ready")
	brokertest.PutKey(t, c, "unwatched", "x")
	_, err := c.PutIfAbsent(ctx, p+"a", nil, 0)
	if conflict, ok := errors.AsType[*client.CacheConflictError](err); !ok || !conflict.Exists || conflict.Version != first {
		t.Fatalf("put if absent: %v", err)
	}
	version, err = c.PutIfVersion(ctx, p+"a", []byte("2"), 0, first)
	testkit.Must(t, err)
	w.expect("put " + p + "a 2")
	testkit.Must(t, c.DeleteIfVersion(ctx, p+"b", brokertest.PutKey(t, c, p+"b", "3")))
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
		ctx, c, core := brokertest.StartCore(t)
		spec := brokertest.CacheSpec("s", "Durable", 3)
		brokertest.CreateStream(t, core, spec)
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
		brokertest.ExpectKey(t, direct, "direct/a", "2", version)
		brokertest.PutKey(t, direct, "k", "restarted")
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
		brokertest.CreateStream(t, c.a, brokertest.CacheSpec("quorum", "Quorum", 2))
		brokertest.CreateStream(t, c.a, brokertest.CacheSpec("durable", "Durable", 3))
		quorum, durable := c.client().Cache("default", "quorum"), c.client().Cache("default", "durable")
		version := exerciseCache(t, quorum, "q/")
		versions := map[string]uint64{}
		for key := range strings.FieldsSeq("a b c d e f g h i j") {
			versions[key] = brokertest.PutKey(t, durable, key, key)
		}
		w := startWatch(t, quorum, client.WatchConfig{Key: "k"})
		w.expect("ready")

		testkit.Must(t, parts.Of(c.a.Broker()).ClusterAPI.SetDraining(brokertest.Bounded(t), "z", true))
		testkit.Eventually(t, "the Durable shard moves", func() bool { return parts.Of(c.a.Broker()).Cluster.State().ShardsOwnedBy("z") == 0 })
		c.z.Stop()
		brokertest.ExpectKey(t, quorum, "q/a", "2", version)
		for key, version := range versions {
			brokertest.ExpectKey(t, durable, key, key, version)
		}
		brokertest.PutKey(t, quorum, "k", "moved")
		w.expect("put k moved")
	})
}

func TestCacheCompactionKeepsValuesAndResetsOldWatches(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, _, core := brokertest.StartCore(t)
		spec := brokertest.CacheSpec("c", "Durable", 1)
		spec.Cache.HistoryBytes = 64 << 10
		brokertest.CreateStream(t, core, spec)
		c := core.Client().Cache("default", "c")
		brokertest.PutKey(t, c, "cold", "1")
		for range 20 {
			brokertest.PutKey(t, c, "hot", strings.Repeat(" ", 32<<10))
		}
		core.Stop()
		core.Start()
		testkit.Eventually(t, "compaction", func() bool {
			st, err := core.Broker().Admin().Stream(ctx, spec.Name)
			return err == nil && st.Shards[0].OldestOffset > 10
		})
		brokertest.ExpectKey(t, c, "cold", "1", 0)
		startWatch(t, c, client.WatchConfig{From: map[uint32]uint64{0: 0}}).expect("reset", "put cold 1", "put hot", "ready")
	})
}

func TestCachePermissionsAreThoseOfItsFelixCache(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		spec := brokertest.CacheSpec("s", "Durable", 1)
		spec.Owner = admin.Owner{Namespace: "shop", Name: "sessions", UID: "1"}
		brokertest.CreateStream(t, core, spec)
		for _, b := range []*simcluster.Node{core, c.AddRelay("relay", []*simcluster.Node{core}).Start()} {
			for cache, want := range map[string]string{"s": "shop/sessions", "unowned": simcluster.Tenant + "/unowned"} {
				if namespace, name, err := parts.Of(b.Broker()).CacheObject(ctx, simcluster.Tenant, "default", cache); namespace+"/"+name != want {
					t.Errorf("%s: got %s/%s, %v; want %s", b.Name, namespace, name, err, want)
				}
			}
		}
	})
}
