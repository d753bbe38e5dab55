package storage

import (
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestRetentionHidesExpiredRecordsAtStart(t *testing.T) {
	var later atomic.Int64
	clock := func(c *broker.Config) {
		c.Now = func() time.Time { return time.Now().Add(time.Duration(later.Load())) }
	}
	dir := t.TempDir()
	r := brokertest.StartDev(t, dir, clock)
	r.Create(admin.StreamSpec{Name: brokertest.Named("s"), Retention: admin.Retention{MaxAge: admin.Duration(time.Hour)}})
	c := r.Client()
	brokertest.PublishNumbers(t, c, "s", 0, 3)
	later.Store(int64(40 * time.Minute))
	brokertest.PublishNumbers(t, c, "s", 3, 2)
	_ = c.Close()
	r.Stop()
	later.Store(int64(80 * time.Minute))
	r = brokertest.StartDev(t, dir, clock)
	brokertest.ReadNumbers(t, r.Client(), "s", client.Earliest(), 3, 2)
}

func TestRetentionChangeAppliesInPlace(t *testing.T) {
	testkit.Long(t)
	r := brokertest.StartDev(t, t.TempDir())
	c := r.Client()
	// A segment of 256 KiB fits 7 records, so segments begin at 0, 7, 14 and 21.
	for name, test := range map[string]struct {
		change admin.StreamChange
		oldest uint64
	}{
		"smaller":      {admin.StreamChange{Retention: &admin.Retention{MaxBytes: 512 << 10}}, 12},
		"below-active": {admin.StreamChange{Retention: &admin.Retention{MaxBytes: 128 << 10}}, 24},
		"wider":        {admin.StreamChange{Shards: new(uint32(4))}, 0},
	} {
		r.Create(admin.StreamSpec{Name: brokertest.Named(name), Retention: admin.Retention{MaxBytes: 2 << 20}})
		const total = 27
		for range total {
			if _, err := c.Publish(brokertest.Bounded(t), brokertest.StreamOf(name), client.Message{Payload: make([]byte, 32<<10)}); err != nil {
				t.Fatal(err)
			}
		}
		before := r.FirstShard(name).Shard
		if _, err := r.Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named(name), test.change); err != nil {
			t.Fatal(err)
		}
		if r.FirstShard(name).Shard != before {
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
		ctx, c, core := brokertest.StartCore(t)
		brokertest.CreateStream(t, core, admin.StreamSpec{
			Name: brokertest.Named("m"), Durability: "Memory", Retention: admin.Retention{MaxBytes: 1 << 20, MaxAge: admin.Duration(3 * time.Second)},
		})
		through := c.AddRelay("relay", []*simcluster.Node{core}).Start().Client()
		live, err := through.Subscribe(ctx, brokertest.StreamOf("m"), client.SubscribeConfig{})
		if err != nil {
			t.Fatal(err)
		}
		brokertest.PublishNumbers(t, through, "m", 0, 1)
		brokertest.ExpectNumbers(t, live, 0, 1)
		testkit.Eventually(t, "the relay stops serving the expired record", func() bool {
			sub, err := through.Subscribe(ctx, brokertest.StreamOf("m"), client.SubscribeConfig{Start: client.Earliest()})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = sub.Close() }()
			return sub.StartOffset() == 1
		})
		brokertest.PublishNumbers(t, through, "m", 1, 1)
		brokertest.ExpectNumbers(t, live, 1, 1)
	})
}
