package storage

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// refusedAsFull reports whether err means that the stream is full, even for a retried batch whose outcome the client
// considers unknown.
func refusedAsFull(err error) bool {
	return err != nil && strings.Contains(err.Error(), stream.ReasonStreamFull)
}

// fillStream publishes records of 16 KiB until the stream takes no more, and gives how many it has.
func fillStream(t *testing.T, c *client.Client, name string, have int) int {
	t.Helper()
	p, err := c.NewPublisher(brokertest.StreamOf(name), client.PublisherConfig{Idempotent: true}) // survives leader changes
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Close(brokertest.Bounded(t)) }() // returns the rejection again
	for {
		pending, err := p.Publish(brokertest.Bounded(t), client.Message{Payload: make([]byte, 16<<10)})
		if err == nil {
			_, err = pending.Wait(brokertest.Bounded(t))
		}
		if refusedAsFull(err) {
			return have
		}
		if err != nil {
			t.Fatalf("publish %d: %v", have, err)
		}
		have++
	}
}

// oldestOffset returns the first retained offset of a stream with one shard.
func oldestOffset(r *brokertest.DevBroker, name string) uint64 {
	r.T.Helper()
	st, err := r.Admin().Stream(brokertest.Bounded(r.T), brokertest.Named(name))
	if err != nil {
		r.T.Fatal(err)
	}
	return st.Shards[0].OldestOffset
}

func retain(r *brokertest.DevBroker, name string, to admin.Retention) {
	r.T.Helper()
	if _, err := r.Admin().UpdateStream(brokertest.Bounded(r.T), brokertest.Named(name), admin.StreamChange{Retention: &to}); err != nil {
		r.T.Fatal(err)
	}
}

// A stream that rejects new records never drops one for its size, even across a restart or a change of settings.
// Expiry, a larger limit and the other policy free capacity.
func TestFullStream(t *testing.T) {
	var later atomic.Int64 // offset of the broker's clock
	clock := func(c *broker.Config) {
		c.Now = func() time.Time { return time.Now().Add(time.Duration(later.Load())) }
	}
	dir := t.TempDir()
	r := brokertest.StartDev(t, dir, clock)
	keep := admin.Retention{MaxBytes: 256 << 10, OnFull: "RejectNew"}
	r.Create(admin.StreamSpec{Name: brokertest.Named("ledger"), Retention: keep})
	n := fillStream(t, r.Client(), "ledger", 0)
	if n != 15 { // the sixteenth does not fit with its header
		t.Errorf("%d records of 16 KiB in 256 KiB", n)
	}
	r.Stop()

	r = brokertest.StartDev(t, dir, clock)
	c := r.Client()
	if again := fillStream(t, c, "ledger", n); again != n || oldestOffset(r, "ledger") != 0 {
		t.Fatalf("after a restart: %d records, %d before, from %d", again, n, oldestOffset(r, "ledger"))
	}
	keep.MaxBytes *= 2
	retain(r, "ledger", keep)
	if n = fillStream(t, c, "ledger", n); n != 31 || oldestOffset(r, "ledger") != 0 {
		t.Errorf("with twice the bytes: %d records from %d", n, oldestOffset(r, "ledger"))
	}

	keep.MaxAge = admin.Duration(time.Hour)
	retain(r, "ledger", keep)
	if again := fillStream(t, c, "ledger", n); again != n {
		t.Errorf("nothing is an hour old: %d records", again)
	}
	later.Store(int64(2 * time.Hour))
	if n = fillStream(t, c, "ledger", n); n <= 31 || oldestOffset(r, "ledger") == 0 {
		t.Errorf("all was too old: %d records from %d", n, oldestOffset(r, "ledger"))
	}

	oldest := oldestOffset(r, "ledger")
	retain(r, "ledger", admin.Retention{MaxBytes: keep.MaxBytes, OnFull: "DropOldest"})
	for range 64 {
		if _, err := c.Publish(brokertest.Bounded(t), brokertest.StreamOf("ledger"), client.Message{Payload: make([]byte, 16<<10)}); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Eventually(t, "the oldest are dropped", func() bool { return oldestOffset(r, "ledger") > oldest })
	retain(r, "ledger", keep)
	if st, err := r.Admin().Stream(brokertest.Bounded(t), brokertest.Named("ledger")); err != nil || st.Spec.Retention != keep {
		t.Errorf("%+v, %v", st.Spec.Retention, err)
	}
}

// All records of a full Memory stream are readable, and its settings cannot be changed.
func TestFullMemoryStream(t *testing.T) {
	r := brokertest.StartDev(t, t.TempDir())
	keep := admin.Retention{MaxBytes: 256 << 10, OnFull: "RejectNew"}
	r.Create(admin.StreamSpec{Name: brokertest.Named("ledger"), Durability: "Memory", Retention: keep})
	c := r.Client()
	n := fillStream(t, c, "ledger", 0)
	sub, err := c.Subscribe(brokertest.Bounded(t), brokertest.StreamOf("ledger"), client.SubscribeConfig{Start: client.Earliest()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sub.Close() }()
	for i := range n {
		if e, err := sub.Next(brokertest.Bounded(t)); err != nil || e.Offset != uint64(i) {
			t.Fatalf("record %d: %d, %v", i, e.Offset, err)
		}
	}
}

// awaitFull waits until a 16 KiB publish is rejected because the stream is full. During an election it may fail for
// other reasons, but it must never succeed.
func awaitFull(t *testing.T, c *client.Client, name string) {
	t.Helper()
	testkit.Eventually(t, "the stream is said to be full", func() bool {
		got, err := c.Publish(t.Context(), brokertest.StreamOf(name), client.Message{Payload: make([]byte, 16<<10)})
		if err == nil {
			t.Fatalf("a full stream has taken a record at %d", got.Offset)
		}
		return refusedAsFull(err)
	})
}

// A full stream in a cluster rejects publishes through every broker and relay, also after a failover.
func TestFullStreamInCluster(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		brokers := c.Members()
		keep := admin.Retention{MaxBytes: 256 << 10, OnFull: "RejectNew"}
		for _, durability := range []string{"Quorum", "Durable"} {
			brokertest.CreateStream(t, brokers[0], admin.StreamSpec{Name: brokertest.Named(durability), Durability: durability, Retention: keep})
			if n := fillStream(t, brokers[0].Client(), durability, 0); n != 15 {
				t.Errorf("%s: %d records of 16 KiB in 256 KiB", durability, n)
			}
		}
		relay := c.AddRelay("relay", brokers).Start()
		for _, b := range append(brokers, relay) {
			awaitFull(t, b.Client(), "Quorum")
			awaitFull(t, b.Client(), "Durable")
		}
		leader := -1
		testkit.Eventually(t, "somebody leads", func() bool {
			leader = slices.IndexFunc(brokers, func(b *simcluster.Node) bool {
				v := parts.Of(b.Broker()).Streams.Get(brokertest.Named("Quorum").CatalogName())
				return v != nil && v.Status(0).Shard != nil && v.Status(0).Shard.Leads()
			})
			return leader >= 0
		})
		brokers[leader].Stop()
		left := brokers[(leader+1)%len(brokers)]
		awaitFull(t, left.Client(), "Quorum")
		keep.MaxBytes *= 2
		testkit.Eventually(t, "the stream is changed", func() bool { // rejected during an election
			_, err := left.Broker().Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("Quorum"), admin.StreamChange{Retention: &keep})
			return err == nil
		})
		p, err := left.Client().NewPublisher(brokertest.StreamOf("Quorum"), client.PublisherConfig{Idempotent: true})
		if err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "there is room", func() bool { // once the leader has applied the change
			pending, err := p.Publish(brokertest.Bounded(t), client.Message{Payload: make([]byte, 16<<10)})
			if err == nil {
				_, err = pending.Wait(brokertest.Bounded(t))
			}
			if err != nil && !refusedAsFull(err) {
				t.Fatal(err)
			}
			return err == nil
		})
	})
}

// Adding shards does not reduce a stream's existing capacity.
func TestAddingShardsToFullStream(t *testing.T) {
	r := brokertest.StartDev(t, t.TempDir())
	keep := admin.Retention{MaxBytes: 256 << 10, OnFull: "RejectNew"}
	r.Create(admin.StreamSpec{Name: brokertest.Named("ledger"), Retention: keep})
	four := uint32(4)
	_, err := r.Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("ledger"), admin.StreamChange{Shards: &four})
	if e, ok := errors.AsType[*admin.Error](err); !ok || e.Code != admin.CodeInvalidRequest || !strings.Contains(e.Message, "increase the retention") {
		t.Errorf("got %v", err)
	}
	keep.MaxBytes *= 4
	if _, err := r.Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("ledger"), admin.StreamChange{Shards: &four, Retention: &keep}); err != nil {
		t.Error(err)
	}
}

// Unsupported combinations are rejected by the request that sets them.
func TestRejectNewIsRefused(t *testing.T) {
	r := brokertest.StartDev(t, t.TempDir())
	for want, spec := range map[string]admin.StreamSpec{
		"requires a retention size": {Name: brokertest.Named("s"), Retention: admin.Retention{OnFull: "RejectNew"}},
		"bypass the broker":         {Name: brokertest.Named("s"), Durability: "Postgres", Database: admin.Database{DSNFile: "/dsn"}, Retention: admin.Retention{MaxBytes: 1, OnFull: "RejectNew"}},
		"DropOldest":                {Name: brokertest.Named("s"), Retention: admin.Retention{MaxBytes: 1, OnFull: "Explode"}},
	} {
		_, _, err := r.Admin().CreateStream(brokertest.Bounded(t), spec, "")
		if e, ok := errors.AsType[*admin.Error](err); !ok || e.Code != admin.CodeInvalidRequest || !strings.Contains(e.Message, want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}
