package broker_test

import (
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func (r *running) firstShard(name string) *backend.Shard {
	r.t.Helper()
	v := r.broker.Streams().Get(named(name).CatalogName())
	if v == nil {
		r.t.Fatalf("no stream %s", name)
	}
	return v.Status(0).Shard
}

func TestRetentionHidesExpiredRecordsAtStart(t *testing.T) {
	var later atomic.Int64
	clock := func(c *broker.Config) {
		c.Now = func() time.Time { return time.Now().Add(time.Duration(later.Load())) }
	}
	dir := t.TempDir()
	r := run(t, dir, clock)
	r.create(admin.StreamSpec{Name: named("s"), Retention: admin.Retention{MaxAge: admin.Duration(time.Hour)}})
	c := r.client()
	publishNumbers(t, c, "s", 0, 3)
	later.Store(int64(40 * time.Minute))
	publishNumbers(t, c, "s", 3, 2)
	_ = c.Close()
	r.stop()
	later.Store(int64(80 * time.Minute))
	r = run(t, dir, clock)
	readNumbers(t, r.client(), "s", client.Earliest(), 3, 2)
}

func TestRetentionChangeAppliesInPlace(t *testing.T) {
	testkit.Long(t)
	r := run(t, t.TempDir())
	c := r.client()
	// A segment of 256 KiB fits 7 records, so segments begin at 0, 7, 14 and 21.
	for name, test := range map[string]struct {
		change admin.StreamChange
		oldest uint64
	}{
		"smaller":      {admin.StreamChange{Retention: &admin.Retention{MaxBytes: 512 << 10}}, 12},
		"below-active": {admin.StreamChange{Retention: &admin.Retention{MaxBytes: 128 << 10}}, 24},
		"wider":        {admin.StreamChange{Shards: new(uint32(4))}, 0},
	} {
		r.create(admin.StreamSpec{Name: named(name), Retention: admin.Retention{MaxBytes: 2 << 20}})
		const total = 27
		for range total {
			if _, err := c.Publish(bounded(t), streamOf(name), client.Message{Payload: make([]byte, 32<<10)}); err != nil {
				t.Fatal(err)
			}
		}
		before := r.firstShard(name).Shard
		if _, err := r.admin().UpdateStream(bounded(t), named(name), test.change); err != nil {
			t.Fatal(err)
		}
		if r.firstShard(name).Shard != before {
			t.Errorf("%s: the shard was reopened", name)
		}
		if got := before.Oldest(); got != test.oldest {
			t.Fatalf("%s: oldest offset %d, want %d", name, got, test.oldest)
		}
		testkit.Eventually(t, "space is freed", func() bool { return before.Info().LogBytes <= int64(total-test.oldest)*(33<<10) })
	}
}

func TestRetentionByAgeAppliesToMemoryStreamAndRelay(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := startCore(t)
		createStream(t, core, admin.StreamSpec{
			Name: named("m"), Durability: "Memory", Retention: admin.Retention{MaxBytes: 1 << 20, MaxAge: admin.Duration(3 * time.Second)},
		})
		through := c.AddRelay("relay", []*simcluster.Node{core}).Start().Client()
		live, err := through.Subscribe(ctx, streamOf("m"), client.SubscribeConfig{})
		if err != nil {
			t.Fatal(err)
		}
		publishNumbers(t, through, "m", 0, 1)
		expectNumbers(t, live, 0, 1)
		testkit.Eventually(t, "the relay stops serving the expired record", func() bool {
			sub, err := through.Subscribe(ctx, streamOf("m"), client.SubscribeConfig{Start: client.Earliest()})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = sub.Close() }()
			return sub.StartOffset() == 1
		})
		publishNumbers(t, through, "m", 1, 1)
		expectNumbers(t, live, 1, 1)
	})
}
