package clients

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func listCounters(t *testing.T, c *client.Cache, prefix string) map[string]int64 {
	t.Helper()
	listed := map[string]int64{}
	testkit.Must(t, c.ScanCounters(t.Context(), prefix, func(e client.CounterEntry) error {
		listed[e.Name] += e.Value
		return nil
	}))
	return listed
}

func TestCountersDoNotFillACachePermanently(t *testing.T) {
	testkit.Long(t)
	for _, durability := range []string{"Durable", "Quorum"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := simcluster.Start(t, 3)
				first := c.Members()[0]
				brokertest.CreateStream(t, first, admin.CacheSpec{CacheName: brokertest.Named("c").CacheName(), Durability: durability, Limits: admin.CacheLimits{MaxBytes: 4 << 10}}.Entry())
				c.AwaitInSync()
				ctx, cache := t.Context(), c.AddRelay("relay", []*simcluster.Node{first}).Start().Client().Cache("default", "c")
				fill := func(prefix string) (n int) {
					for ; ; n++ {
						if _, err := cache.Add(ctx, fmt.Sprintf("%s/%06d", prefix, n), 1); err != nil {
							wantRejection(t, "a full cache", err, wire.CodeLimitExceeded)
							return n
						}
					}
				}
				capacity := fill("deleted")
				testkit.Must(t, cache.ScanCounters(ctx, "", func(e client.CounterEntry) error {
					if removed, found, err := cache.DeleteCounter(ctx, e.Name); !found || removed != 1 {
						t.Errorf("delete %s: %d, %t, %v", e.Name, removed, found, err)
					}
					return nil
				}))
				if n := fill("expired"); n != capacity || n != 34 {
					t.Fatalf("%d counters fit at first, and %d after deleting them", capacity, n)
				}

				testkit.Must(t, cache.ScanCounters(ctx, "", func(e client.CounterEntry) error {
					_, _, err := cache.ExpireCounter(ctx, e.Name, time.Minute)
					return err
				}))
				deadline := time.Now().Add(time.Minute)
				for _, n := range c.Members() {
					n.Kill()
					n.Start()
					c.AwaitInSync()
				}
				cache = first.Client().Cache("default", "c")
				if n := len(listCounters(t, cache, "")); n != capacity {
					t.Errorf("%d counters remain %s before their deadline", n, time.Until(deadline))
				}
				time.Sleep(time.Until(deadline) + 3*time.Second)
				if n := fill("another"); n != capacity {
					t.Errorf("%d counters fit at first, and %d after they expired", capacity, n)
				}
			})
		})
	}
}

func TestScanCountersCoversShardsAndPages(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, _, core := brokertest.StartCore(t)
		brokertest.CreateStream(t, core, brokertest.CacheSpec("c", "Durable", 2))
		cache, want := core.Client().Cache("default", "c"), map[string]int64{}
		for i := range 100 { // a page holds 32 of these names
			want[fmt.Sprintf("p/%04094d", i)] = int64(i + 1)
		}
		for name, value := range want {
			_, err := cache.Add(ctx, name, value)
			testkit.Must(t, err)
		}
		for _, name := range []string{"", "o", "q"} {
			_, err := cache.Add(ctx, name, 1)
			testkit.Must(t, err)
		}
		brokertest.PutKey(t, cache, "p/key", "not a counter")
		if got := listCounters(t, cache, "p/"); !cmp.Equal(want, got) {
			t.Errorf("listed %d counters, which differ from the %d that were added", len(got), len(want))
		}
	})
}

func TestCounterPermissions(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	resource := "cache:" + n.createCache().String()
	token, err := auth.Mint(n.key, auth.Claims{
		Subject: "s", Tenant: simcluster.Tenant, IssuedAt: time.Now(), Expires: time.Now().Add(time.Hour),
		Permissions: []string{
			"cache.read:" + resource + "/r*", "cache.read:" + resource + "/k", "cache.write:" + resource + "/w*", "cache.write:" + resource + "/k",
		},
	})
	testkit.Must(t, err)
	_, err = n.dial().Cache(testCache.Namespace, testCache.Cache).Add(n.ctx(), "secret", 1)
	testkit.Must(t, err)
	n.token = token
	ctx, cache := n.ctx(), n.dial().Cache(testCache.Namespace, testCache.Cache)
	check := func(what string, allowed bool, err error) {
		t.Helper()
		if !allowed {
			wantRejection(t, what, err, wire.CodeForbidden)
		} else if err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	for name, allowed := range map[string]bool{"k": true, "w/1": true, "k2": false, "r/1": false, "": false} {
		_, err := cache.AddWithTTL(ctx, name, 1, time.Hour)
		check("add to "+name, allowed, err)
		_, _, err = cache.ExpireCounter(ctx, name, 0)
		check("expire "+name, allowed, err)
		_, _, err = cache.DeleteCounter(ctx, name)
		check("delete "+name, allowed, err)
	}
	for prefix, allowed := range map[string]bool{"r": true, "r/": true, "k": false, "w": false, "": false} {
		check("scan "+prefix, allowed, cache.ScanCounters(ctx, prefix, func(e client.CounterEntry) error { return fmt.Errorf("listed %s", e.Name) }))
	}
	response := n.peer().session(token).request(&wire.CounterScan{CacheRef: testCache, Prefix: "r", From: "s"})
	if page, ok := response.(*wire.CounterPage); !ok || len(page.Counters) > 0 {
		t.Errorf("a scan that starts beyond its prefix returned %+v", response)
	}
}
