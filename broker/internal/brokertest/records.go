package brokertest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// Bounded returns a context that ends after testkit.Timeout.
func Bounded(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	t.Cleanup(cancel)
	return ctx
}

// Named returns the admin API's name of a stream in the default namespace.
func Named(stream string) admin.Name {
	return admin.Name{Tenant: simcluster.Tenant, Namespace: catalog.DefaultNamespace, Stream: stream}
}

// StreamOf returns the client's name of a stream in the default namespace.
func StreamOf(name string) client.Stream {
	return client.Stream{Namespace: catalog.DefaultNamespace, Name: name}
}

// PublishNumbers publishes n records whose payloads are their expected offsets, starting at first.
func PublishNumbers(t *testing.T, c *client.Client, stream string, first, n int) {
	t.Helper()
	for i := first; i < first+n; i++ {
		got, err := c.Publish(Bounded(t), StreamOf(stream), client.Message{Payload: fmt.Append(nil, i)})
		if err != nil || !got.HasOffset || got.Offset != uint64(i) {
			t.Fatalf("publish %d: %+v, %v", i, got, err)
		}
	}
}

// ReadNumbers subscribes and reads n records of PublishNumbers.
func ReadNumbers(t *testing.T, c *client.Client, stream string, from client.Start, first, n int) {
	t.Helper()
	sub, err := c.Subscribe(Bounded(t), StreamOf(stream), client.SubscribeConfig{Start: from})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sub.Close() }()
	ExpectNumbers(t, sub, first, n)
}

// ExpectNumbers reads n records of PublishNumbers from a subscription.
func ExpectNumbers(t *testing.T, sub *client.Subscription, first, n int) {
	t.Helper()
	for i := first; i < first+n; i++ {
		e, err := sub.Next(Bounded(t))
		if err != nil {
			t.Fatalf("record %d: %v", i, err)
		}
		if e.Offset != uint64(i) || string(e.Payload) != fmt.Sprint(i) {
			t.Fatalf("record %d: got offset %d, %q", i, e.Offset, e.Payload)
		}
	}
}

// WantEnd checks the offset at which a subscriber that reads to the end would stop.
func WantEnd(t *testing.T, c *client.Client, s client.Stream, shard uint32, want uint64) {
	t.Helper()
	testkit.Eventually(t, "the subscription starts", func() bool {
		sub, err := c.Subscribe(t.Context(), s, client.SubscribeConfig{Shard: shard, Start: client.Earliest()})
		if err != nil {
			return false
		}
		if got := sub.LiveOffset(); got != want {
			t.Errorf("%s ends at %d, want %d", s, got, want)
		}
		return sub.Close() == nil
	})
}

// PollFor claims records of shard 0 for an hour and checks their offsets.
func PollFor(t *testing.T, g *client.Group, want ...uint64) []client.Delivery {
	t.Helper()
	o := client.PollOptions{MaxRecords: len(want), Visibility: time.Hour, Metadata: true}
	if len(want) > 0 {
		o.Wait = wire.MaxWait
	}
	got, err := g.Poll(t.Context(), 0, o)
	if err != nil || !slices.EqualFunc(got, want, func(d client.Delivery, offset uint64) bool { return d.Offset == offset }) {
		t.Fatalf("poll: %+v, %v; want offsets %v", got, err, want)
	}
	return got
}

// PublishOnce publishes through a broker without a client's retries.
func PublishOnce(b *broker.Broker, name string) error {
	s, err := parts.Of(b).Streams.Stream(stream.Name(Named(name).CatalogName()))
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	s.Places()[0].Publish(&stream.Publish{
		Records: wire.Records{Count: 1, Bytes: wire.AppendRecord(nil, []byte("x"))}, Done: func(r stream.Result) { done <- r.Err },
	})
	return <-done
}

// SubscribeAll subscribes to every shard of the stream s. A gap fails the test.
func SubscribeAll(t *testing.T, c *client.Client, cfg client.StreamConfig) *client.StreamSubscription {
	t.Helper()
	cfg.OnGap = func(from, to uint64) { t.Errorf("false gap from %d to %d", from, to) }
	sub, err := c.SubscribeAll(Bounded(t), StreamOf("s"), cfg)
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, sub.Close()) })
	return sub
}

// KeyedPublisher returns a function that publishes consecutive numbers, each with its own key so that every shard gets
// some, and counts them in published. It is idempotent, so retries after a leader change cause no duplicates.
func KeyedPublisher(ctx context.Context, t *testing.T, through *client.Client, stream string, published *int) func(n int) {
	t.Helper()
	p, err := through.NewPublisher(StreamOf(stream), client.PublisherConfig{Idempotent: true})
	if err != nil {
		t.Fatal(err)
	}
	return func(n int) {
		t.Helper()
		for range n {
			text := fmt.Append(nil, *published)
			pending, err := p.Publish(ctx, client.Message{Payload: text, Key: text, Keyed: true})
			if err == nil {
				_, err = pending.Wait(ctx)
			}
			if err != nil {
				t.Fatal(err)
			}
			*published++
		}
	}
}

// CountRecords returns the number of records in a shard.
func CountRecords(ctx context.Context, t *testing.T, through *simcluster.Node, stream string, shard uint32) (n int) {
	t.Helper()
	sub, err := through.Client().Subscribe(ctx, StreamOf(stream), client.SubscribeConfig{Start: client.Earliest(), Shard: shard})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sub.Close() }()
	for sub.Position() < sub.LiveOffset() {
		if _, err := sub.Next(ctx); err != nil {
			t.Fatal(err)
		}
		n++
	}
	return n
}
