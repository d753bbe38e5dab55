package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/felixtest"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// This file does not import package wire, because applications must not need to.

var causes = []error{
	client.ErrUnauthenticated, client.ErrForbidden, client.ErrNotFound, client.ErrInvalidRequest, client.ErrLimitExceeded, client.ErrTooLarge,
	client.ErrOverloaded, client.ErrFull, client.ErrUnavailable, client.ErrUnsupported, client.ErrStaleClaim, client.ErrConflict,
	client.ErrTooOld, client.ErrInFuture,
}

// wantCauses checks that err matches exactly the given sentinels, in the order of causes.
func wantCauses(t *testing.T, call string, err error, want ...error) {
	t.Helper()
	var got []error
	for _, cause := range causes {
		if errors.Is(err, cause) {
			got = append(got, cause)
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: %v matches %q, want %q", call, err, got, want)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func lastOf[T, U any](_ T, _ U, err error) error { return err }

// everyCall returns the error of each kind of call on a stream, and on the cache of the same name.
func everyCall(ctx context.Context, c *client.Client, s client.Stream) map[string]error {
	publishWith := func(cfg client.PublisherConfig) error {
		p, err := c.NewPublisher(s, cfg)
		if err != nil {
			return err
		}
		return errors.Join(errorOf(p.Publish(ctx, client.Message{})), p.Close(ctx))
	}
	cache, group := c.Cache(s.Namespace, s.Name), c.Group(s, "g")
	return map[string]error{
		"Publish":              errorOf(c.Publish(ctx, s, client.Message{})),
		"Publish with a key":   errorOf(c.Publish(ctx, s, client.Message{Key: []byte("k")})),
		"Publisher":            publishWith(client.PublisherConfig{}),
		"idempotent Publisher": publishWith(client.PublisherConfig{Idempotent: true}),
		"retrying Publisher":   publishWith(client.PublisherConfig{AtLeastOnce: true}),
		"Subscribe":            errorOf(c.Subscribe(ctx, s, client.SubscribeConfig{})),
		"SubscribeSince":       errorOf(c.SubscribeSince(ctx, s, time.Now(), client.SubscribeConfig{})),
		"Read":                 lastOf(c.Read(ctx, s, client.ReadConfig{})),
		"Consume":              c.Consume(ctx, s, "g", client.ConsumeConfig{}, func(context.Context, client.Delivery) error { return nil }),
		"Poll":                 errorOf(group.Poll(ctx, 0, client.PollOptions{})),
		"Commit":               errorOf(c.Commit(ctx, s, client.Commit{Event: []byte("e")})),
		"State":                errorOf(c.State(ctx, s, nil, "k")),
		"Get":                  lastOf(cache.Get(ctx, "k")),
		"Put":                  errorOf(cache.Put(ctx, "k", nil, 0)),
		"Scan":                 cache.Scan(ctx, "", func(client.CacheEntry) error { return nil }),
		"Watch":                cache.Watch(ctx, client.WatchConfig{}, func(client.CacheEvent) error { return nil }),
	}
}

func TestEveryCallMatchesErrForbidden(t *testing.T) {
	t.Parallel()
	b := felixtest.Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	orders := b.CreateStream(t, "orders")
	b.CreateCache(t, "orders")
	for call, err := range everyCall(ctx, b.Dial(t, b.Token(t, "node.view:cluster:*")), orders) {
		wantCauses(t, call, err, client.ErrForbidden)
	}
}

// The test uses simulated time, because retrying publishers wait for a missing stream until PublishTimeout.
func TestEveryCallMatchesErrNotFound(t *testing.T) {
	testkit.Raced(t)
	testkit.Simulate(t, func(t *testing.T) {
		n := simcluster.New(t, testkit.Seed(t)).AddStandalone("n1").Start()
		missing := client.Stream{Namespace: "default", Name: "missing"}
		for call, err := range everyCall(t.Context(), n.Client(), missing) {
			wantCauses(t, call, err, client.ErrNotFound)
		}
	})
}

func TestSentinelsIdentifyTheCause(t *testing.T) {
	t.Parallel()
	b := felixtest.Start(t, func(c *broker.Config) { c.Limits.MaxRecordBytes = 32 << 10 })
	ctx, c, orders := t.Context(), b.Client(), b.CreateStream(t, "orders")
	publish := func(s client.Stream, m client.Message) error { return errorOf(c.Publish(ctx, s, m)) }

	cfg := b.Config()
	cfg.Token = "not a token"
	wantCauses(t, "Dial with an invalid token", errorOf(client.Dial(ctx, cfg)), client.ErrUnauthenticated)
	wantCauses(t, "no broker", &client.ConnectError{}, client.ErrUnavailable)
	wantCauses(t, "old broker", &client.UnsupportedError{}, client.ErrUnsupported)
	wantCauses(t, "missing shard", lastOf(c.Read(ctx, orders, client.ReadConfig{Shard: 7})), client.ErrInvalidRequest)
	for _, size := range []int{64 << 10, 17 << 20} { // the broker's limit, and the protocol's
		wantCauses(t, "large record", publish(orders, client.Message{Payload: make([]byte, size)}), client.ErrInvalidRequest, client.ErrTooLarge)
	}
	wantCauses(t, "large header", publish(orders, client.Message{Headers: []client.Header{{Name: "h", Value: make([]byte, 1<<17)}}}), client.ErrLimitExceeded)

	testkit.Must(t, publish(orders, client.Message{}))
	testkit.Must(t, publish(orders, client.Message{}))
	wantCauses(t, "Trim at a wrong offset", errorOf(c.Trim(ctx, orders, client.Trim{Before: 1, ExpectedOffset: new(uint64(9))})), client.ErrConflict)
	testkit.Must(t, errorOf(c.Trim(ctx, orders, client.Trim{Before: 1})))
	for offset, want := range map[uint64]error{0: client.ErrTooOld, 99: client.ErrInFuture} {
		wantCauses(t, "Subscribe", errorOf(c.Subscribe(ctx, orders, client.SubscribeConfig{Start: client.At(offset)})), want)
		wantCauses(t, "Read", lastOf(c.Read(ctx, orders, client.ReadConfig{From: offset})), want)
	}

	group := c.Group(orders, "g")
	deliveries, err := group.Poll(ctx, 0, client.PollOptions{})
	if err != nil || len(deliveries) != 1 {
		t.Fatalf("poll: %v, %v", deliveries, err)
	}
	testkit.Must(t, group.Ack(ctx, deliveries[0]))
	wantCauses(t, "Extend after Ack", group.Extend(ctx, deliveries[0], time.Minute), client.ErrStaleClaim)

	cache := b.CreateCache(t, "settings", func(s *admin.CacheSpec) { s.Limits.MaxBytes = 4 << 10 })
	wantCauses(t, "PutIfVersion", errorOf(cache.PutIfVersion(ctx, "k", nil, 0, 5)), client.ErrConflict)
	wantCauses(t, "full cache", errorOf(cache.Put(ctx, "k", make([]byte, 8<<10), 0)), client.ErrLimitExceeded, client.ErrFull)

	small := b.CreateStream(t, "small", func(s *admin.StreamSpec) { s.Retention = admin.Retention{MaxBytes: 1 << 20, OnFull: "RejectNew"} })
	for i := 0; err == nil && i < 100; i++ {
		err = publish(small, client.Message{Payload: make([]byte, 32<<10)})
	}
	wantCauses(t, "full stream", err, client.ErrOverloaded, client.ErrFull)
}

func TestShardOfMatchesPublishers(t *testing.T) {
	t.Parallel()
	b := felixtest.Start(t)
	for _, routing := range []client.Routing{client.RoutingModulo, client.RoutingJump} {
		s := b.CreateStream(t, routing.String(), felixtest.Shards(5), func(s *admin.StreamSpec) { s.Routing = routing.String() })
		shards, err := b.Client().Shards(t.Context(), s)
		if err != nil || shards.Routing != routing {
			t.Fatalf("shards: %+v, %v", shards, err)
		}
		for _, key := range []string{"alice", "bob", "carol"} {
			receipt, err := b.Client().Publish(t.Context(), s, client.Message{Key: []byte(key), Payload: []byte(key)})
			testkit.Must(t, err)
			events, _, err := b.Client().Read(t.Context(), s, client.ReadConfig{Shard: shards.ShardOf([]byte(key)), From: receipt.Offset})
			if err != nil || len(events) != 1 || string(events[0].Payload) != key {
				t.Errorf("%s: the shard of %s has %v, %v", routing, key, events, err)
			}
		}
	}
}
