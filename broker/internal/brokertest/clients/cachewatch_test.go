package clients

import (
	"errors"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/broker/wire/frameio"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

var testCache = wire.CacheRef{TenantID: simcluster.Tenant, Namespace: "default", Cache: "c"}

func (n *node) createCache() admin.CacheName {
	n.t.Helper()
	name := brokertest.Named(testCache.Cache).CacheName()
	_, _, err := n.http().CreateCache(n.ctx(), admin.CacheSpec{CacheName: name}, "")
	testkit.Must(n.t, err)
	return name
}

func (k *session) request(m wire.Message) wire.Message {
	k.t.Helper()
	k.write(wire.AppendMessage(nil, m))
	_, response := k.next()
	return response
}

func TestCacheWatchMessages(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	testkit.Must(t, n.http().DeleteCache(n.ctx(), n.createCache(), admin.StreamCondition{}))
	n.createCache() // offset 0 is now too old
	p := n.peer()
	k := p.session(n.token)
	large := make([]byte, 600<<10) // fills a page
	k.request(&wire.CachePut{CacheRef: testCache, Key: "pb", Value: []byte{}})
	k.request(&wire.CachePut{CacheRef: testCache, Key: "pa", Value: large})
	k.request(&wire.CachePut{CacheRef: testCache, Key: "other", Value: large})
	a, b := &wire.CacheEvent{Key: "pa", Value: large, Offset: 2}, &wire.CacheEvent{Key: "pb", Value: []byte{}, Offset: 1}
	expect := func(events *frameio.Reader, messages ...wire.Message) {
		t.Helper()
		for _, want := range messages {
			h, err := events.Next()
			testkit.Must(t, err)
			got, err := events.Payload(h, nil)
			if want := wire.AppendMessage(nil, want)[wire.HeaderLen:]; string(got) != string(want) {
				t.Fatalf("got %.100s, %v; want %.100s", got, err, want)
			}
		}
	}
	var watches []*frameio.Reader
	for _, c := range []struct {
		request wire.CacheWatch
		started wire.CacheWatchStarted
		first   []wire.Message
	}{
		{request: wire.CacheWatch{Key: new("pb")}},
		{wire.CacheWatch{Prefix: new("p"), Retained: true}, wire.CacheWatchStarted{RetainedCount: new(uint64(2))}, []wire.Message{a, b}},
		{wire.CacheWatch{Prefix: new("p"), FromOffset: new(uint64(1))}, wire.CacheWatchStarted{}, []wire.Message{b, a}},
		{wire.CacheWatch{Prefix: new("p"), FromOffset: new(uint64)}, wire.CacheWatchStarted{Resnapshot: true}, []wire.Message{a, b}},
	} {
		c.request.CacheRef = testCache
		response := k.request(&c.request)
		if started, ok := response.(*wire.CacheWatchStarted); ok {
			c.started.SubscriptionID, c.started.ResumeOffset = started.SubscriptionID, 4
		}
		if diff := cmp.Diff(&c.started, response); diff != "" {
			t.Fatal(diff)
		}
		s, err := p.conn.AcceptUniStream(n.ctx())
		testkit.Must(t, err)
		testkit.Must(t, s.SetReadDeadline(time.Now().Add(testkit.Timeout)))
		events := frameio.NewReader(s, 0)
		events.SetLimit(wire.MaxPayload)
		expect(events, &wire.EventStreamHello{SubscriptionID: c.started.SubscriptionID})
		expect(events, c.first...)
		watches = append(watches, events)
	}
	k.request(&wire.CacheDelete{CacheRef: testCache, Key: "other"})
	k.request(&wire.CacheDelete{CacheRef: testCache, Key: "pb"})
	for _, events := range watches {
		expect(events, &wire.CacheEvent{Key: "pb", Offset: 5})
	}
}

func TestCachePermissions(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	name := n.createCache()
	token, err := auth.Mint(n.key, auth.Claims{
		Subject: "s", Tenant: simcluster.Tenant, IssuedAt: time.Now(), Expires: time.Now().Add(time.Hour),
		Permissions: []string{
			"stream.subscribe:*", "stream.publish:*", "stream.manage:*", "cache.read:cache:" + name.String() + "/p*", "cache.read:cache:" + name.String() + "/k",
		},
	})
	testkit.Must(t, err)
	p := n.peer()
	for filter, allowed := range map[wire.CacheFilter]bool{{}: false, {Prefix: "k"}: false, {Prefix: "k", Exact: true}: true, {Prefix: "pa"}: true} {
		watch := &wire.CacheWatch{CacheRef: testCache, Prefix: &filter.Prefix}
		if filter.Exact {
			watch.Key, watch.Prefix = watch.Prefix, nil
		}
		for _, request := range []wire.Message{
			watch, &wire.CacheScan{CacheRef: testCache, Filter: filter},
			&wire.Subscribe{TenantID: simcluster.Tenant, Namespace: name.Namespace, Stream: name.EntryName().Stream, CacheFilter: filter},
		} {
			if e, failed := p.session(token).request(request).(*wire.ErrorMsg); failed == allowed || failed && e.Code != "forbidden" {
				t.Errorf("%s of %+v: error %+v", request.MessageType(), filter, e)
			}
		}
	}
	api := n.http()
	api.Token = token
	_, readErr := api.ReadLog(n.ctx(), admin.ShardRef{Name: name.EntryName()}, 0)
	for _, err := range []error{readErr, api.DeleteCache(n.ctx(), name, admin.StreamCondition{})} {
		if !errors.Is(err, &admin.Error{Code: admin.CodeForbidden}) {
			t.Errorf("got %v, want forbidden", err)
		}
	}
	if caches, err := api.Caches(n.ctx(), "", ""); len(caches) > 0 || err != nil {
		t.Errorf("listed %v, %v", caches, err)
	}
}

func TestWatchEndsIfItMissedARecreationWithMoreShards(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay, name := c.AddRelay("relay", []*simcluster.Node{core}).Start(), brokertest.Named("c").CacheName()
		_, _, err := core.Admin().CreateCache(ctx, admin.CacheSpec{CacheName: name}, "")
		testkit.Must(t, err)
		cache, ready, ended := relay.Client().Cache("default", "c"), make(chan struct{}), make(chan error, 1)
		go func() {
			notify := sync.OnceFunc(func() { close(ready) })
			ended <- cache.Watch(ctx, client.WatchConfig{}, func(client.CacheEvent) error { notify(); return nil })
		}()
		<-ready
		relay.Kill()
		testkit.Must(t, core.Admin().DeleteCache(ctx, name, admin.StreamCondition{}))
		_, _, err = core.Admin().CreateCache(ctx, admin.CacheSpec{CacheName: name, Shards: 2}, "")
		testkit.Must(t, err)
		relay.Start()
		if err := <-ended; !errors.Is(err, io.EOF) {
			t.Errorf("the watch, which does not cover the second shard, ended with %v", err)
		}
	})
}
