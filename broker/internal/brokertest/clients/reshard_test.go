package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// eachPublishPath runs a test with the broker that administers streams and the broker that clients connect to.
func eachPublishPath(t *testing.T, test func(t *testing.T, core, entry *simcluster.Node)) {
	t.Helper()
	t.Parallel()
	t.Run("direct", func(t *testing.T) {
		t.Parallel()
		testkit.Simulate(t, func(t *testing.T) {
			core := brokertest.NewCluster(t).AddStandalone("core").Start()
			test(t, core, core)
		})
	})
	t.Run("forwarded", func(t *testing.T) {
		t.Parallel()
		testkit.Simulate(t, func(t *testing.T) {
			c := brokertest.NewCluster(t)
			a, b := brokertest.AddMember(c, "a").Start(), brokertest.AddMember(c, "b").Start()
			brokertest.AddMember(c, "z").Start()
			c.AwaitInSync()
			test(t, a, b)
		})
	})
	t.Run("relayed", func(t *testing.T) {
		t.Parallel()
		testkit.Simulate(t, func(t *testing.T) {
			c := brokertest.NewCluster(t)
			core := c.AddStandalone("core").Start()
			test(t, core, c.AddRelay("relay", []*simcluster.Node{core}).Start())
		})
	})
}

// growingStream is a stream whose records are numbered, with the number as both key and payload.
type growingStream struct {
	t              *testing.T
	core           *simcluster.Node
	reader, writer *client.Client
	name           string
	shards         uint32
}

func newGrowingStream(t *testing.T, core, entry *simcluster.Node, name string, shards uint32) *growingStream {
	t.Helper()
	brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named(name), Shards: shards, Durability: "Durable"})
	writer := entry.Client(func(c *client.Config) { c.NoDirectPublish = true })
	s := &growingStream{t: t, core: core, reader: core.Client(), writer: writer, name: name, shards: shards}
	s.awaitShards(s.writer)
	return s
}

func (s *growingStream) awaitShards(c *client.Client) {
	s.t.Helper()
	testkit.Eventually(s.t, "the shard count", func() bool {
		got, err := c.Shards(s.t.Context(), brokertest.StreamOf(s.name))
		return err == nil && got.Count == s.shards
	})
}

func (s *growingStream) grow(shards uint32) {
	s.t.Helper()
	if _, err := s.core.Broker().Admin().UpdateStream(s.t.Context(), brokertest.Named(s.name), admin.StreamChange{Shards: &shards}); err != nil {
		s.t.Fatal(err)
	}
	s.shards = shards
}

// stored waits for at least n records and returns the shards that contain each one.
func (s *growingStream) stored(n int) (found map[string][]uint32) {
	s.t.Helper()
	testkit.Retry(s.t, "the records", 20*time.Millisecond, func(ctx context.Context) error {
		found = map[string][]uint32{}
		for shard := range s.shards {
			sub, err := s.reader.Subscribe(ctx, brokertest.StreamOf(s.name), client.SubscribeConfig{Start: client.Earliest(), Shard: shard})
			if err != nil {
				return err
			}
			for sub.Position() < sub.LiveOffset() {
				e, err := sub.Next(ctx)
				if err != nil {
					return err
				}
				found[string(e.Payload)] = append(found[string(e.Payload)], shard)
			}
			_ = sub.Close()
		}
		if len(found) < n {
			return fmt.Errorf("found %d of %d", len(found), n)
		}
		return nil
	})
	return found
}

func shardOfKey(key string, shards uint32) uint32 {
	return wire.ShardOf([]byte(key), true, shards, wire.RoutingModulo)
}

func TestPublishWhileShardsAreAdded(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, test := range map[string]struct {
		shards uint32
		cfg    client.PublisherConfig
	}{
		"plain":        {shards: 2},
		"idempotent":   {2, client.PublisherConfig{Idempotent: true}},
		"unacked":      {2, client.PublisherConfig{Unacked: true}},
		"single shard": {shards: 1},
	} {
		t.Run(name, func(t *testing.T) {
			eachPublishPath(t, func(t *testing.T, core, entry *simcluster.Node) {
				publishAcrossGrowth(t, newGrowingStream(t, core, entry, "s", test.shards), test.cfg)
			})
		})
	}
}

func publishAcrossGrowth(t *testing.T, s *growingStream, cfg client.PublisherConfig) {
	const round, after = 40, 5
	before := s.shards
	cfg.Linger = time.Minute // only Flush sends
	p, err := s.writer.NewPublisher(brokertest.StreamOf(s.name), cfg)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	enqueue := func() {
		for range round {
			key := []byte(strconv.Itoa(n))
			if _, err := p.Publish(t.Context(), client.Message{Key: key, Payload: key}); err != nil {
				t.Fatal(err)
			}
			n++
		}
	}
	// flush checks every record and reports whether the last round used the new shard count.
	flush := func() bool {
		if err := p.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		found, switched := s.stored(n), true
		for i := range n {
			key := strconv.Itoa(i)
			in, old, current := found[key], shardOfKey(key, before), shardOfKey(key, after)
			if len(in) != 1 || in[0] != old && in[0] != current {
				t.Fatalf("record %s is in shards %v, want either %d or %d", key, in, old, current)
			}
			switched = switched && (i < n-round || in[0] == current)
		}
		return switched
	}
	enqueue()
	flush()
	enqueue() // batched before the change and sent after it
	s.grow(after)
	for deadline := time.Now().Add(testkit.Timeout); !flush(); {
		if time.Now().After(deadline) {
			t.Fatal("the publisher still uses the old shard count")
		}
		time.Sleep(100 * time.Millisecond)
		enqueue()
	}
}

// A publisher that lost an acknowledgement resends the batch on a new QUIC stream, after the key has moved.
func TestRetryAfterShardsAreAddedIsDeduplicated(t *testing.T) {
	testkit.Long(t)
	eachPublishPath(t, func(t *testing.T, core, entry *simcluster.Node) {
		s := newGrowingStream(t, core, entry, "s", 2)
		key := "k"
		for shardOfKey(key, 5) < 2 {
			key += "k"
		}
		send := func(payload string, shards uint32) error {
			f, err := s.writer.NewForwarder(brokertest.StreamOf("s"))
			if err != nil {
				return err
			}
			defer f.Close()
			done := make(chan error, 1)
			f.Send(&client.Forward{
				Key: []byte(key), Keyed: true, Shards: client.Shards{Count: shards}, Records: wire.RecordsOf([]byte(payload)),
				Idempotent: true, Producer: uint64(shards), Done: func(_ uint64, err error) { done <- err },
			})
			return <-done
		}
		first := send("old", 2)
		s.grow(5)
		var second error
		testkit.Eventually(t, "the brokers to learn of the added shards", func() bool {
			second = send("new", 5)
			e, ok := errors.AsType[*client.Error](second)
			return !ok || e.Code != wire.CodeShardUnavailable
		})
		if err := errors.Join(first, second, send("old", 2)); err != nil {
			t.Fatal(err)
		}
		if e, ok := errors.AsType[*client.Error](send("too wide", 6)); !ok || e.Reason != wire.ReasonShardsMismatch {
			t.Errorf("a batch for 6 of 5 shards: got %v, want %s", e, wire.ReasonShardsMismatch)
		}
		found := s.stored(2)
		if len(found) != 2 || !slices.Equal(found["old"], []uint32{shardOfKey(key, 2)}) || !slices.Equal(found["new"], []uint32{shardOfKey(key, 5)}) {
			t.Errorf("got shards %v, want old in %d and new in %d", found, shardOfKey(key, 2), shardOfKey(key, 5))
		}
	})
}

func TestFollowShardsStartsAtFirstRecord(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		s := newGrowingStream(t, core, c.AddRelay("relay", []*simcluster.Node{core}).Start(), "followed", 1)
		first, err := s.writer.Subscribe(ctx, brokertest.StreamOf(s.name), client.SubscribeConfig{NoReconnect: true})
		if err != nil {
			t.Fatal(err)
		}
		s.grow(3)
		keys := map[uint32]string{}
		for key := "k"; len(keys) < 3; key += "k" {
			keys[shardOfKey(key, 3)] = key
		}
		for _, key := range keys {
			if _, err := s.reader.Publish(ctx, brokertest.StreamOf(s.name), client.Message{Key: []byte(key), Payload: []byte(key)}); err != nil {
				t.Fatal(err)
			}
		}
		subs := []*client.Subscription{first}
		for sub, err := range s.writer.FollowShards(ctx, brokertest.StreamOf(s.name), 1, func(uint32) client.SubscribeConfig { return client.SubscribeConfig{} }) {
			if err != nil {
				t.Fatal(err)
			}
			if subs = append(subs, sub); len(subs) == 3 {
				break
			}
		}
		for shard, want := range keys {
			if e, err := subs[shard].Next(ctx); err != nil || string(e.Payload) != want {
				t.Errorf("shard %d: got %q, %v, want %q", shard, e.Payload, err, want)
			}
		}
	})
}
