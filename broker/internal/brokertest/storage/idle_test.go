package storage

import (
	"fmt"
	"strings"
	"syscall"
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

// restTime is the time after its last change by which no loop visits a stream. Each test ends before a periodic sweep, which
// would hide a missing report.
const restTime = 75 * time.Second

func visits(nodes ...*simcluster.Node) (n uint64) {
	for _, node := range nodes {
		n += parts.Of(node.Broker()).Streams.Visits()
	}
	return n
}

// createIdleStreams creates streams of every kind, and publishes one record to each.
func createIdleStreams(t *testing.T, n *simcluster.Node) {
	c := n.Client()
	for _, durability := range []string{"Memory", "Durable", "Quorum"} {
		specs := []admin.StreamSpec{{}, {Shards: 2}, {Retention: admin.Retention{MaxAge: admin.Duration(time.Hour), MaxBytes: 64 << 20}}}
		if durability != "Memory" {
			specs = append(specs, admin.StreamSpec{Compaction: admin.Compaction{Enabled: true, MinLag: admin.Duration(time.Hour)}})
			brokertest.CreateStream(t, n, brokertest.CacheSpec(durability, durability, 1))
			_, err := c.Cache("default", durability).Put(t.Context(), "k", nil, time.Hour)
			testkit.Must(t, err)
		}
		for i, spec := range specs {
			name := fmt.Sprint(durability, i)
			spec.Name, spec.Durability = brokertest.Named(name), durability
			brokertest.CreateStream(t, n, spec)
			_, err := c.Publish(t.Context(), brokertest.StreamOf(name), client.Message{Key: []byte("k")})
			testkit.Must(t, err)
		}
	}
}

func TestIdleStreamsAreNotVisited(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 2, simcluster.WithKafka)
		n, ctx := c.Nodes()[0], t.Context()
		createIdleStreams(t, n)
		time.Sleep(restTime)
		before := visits(c.Nodes()...)
		time.Sleep(time.Minute)
		if got := visits(c.Nodes()...) - before; got > 0 {
			t.Errorf("wait for a minute: got %d visits of idle streams, want 0", got)
		}

		api, one := n.Admin(), brokertest.Named("Quorum0")
		for name, request := range map[string]func() (any, error){
			"readiness":      func() (any, error) { return api.Readiness(ctx) },
			"problems":       func() (any, error) { return api.Problems(ctx) },
			"cluster status": func() (any, error) { return api.ClusterStatus(ctx) },
			"rebalance plan": func() (any, error) { return api.Rebalance(ctx, true) },
			"one stream":     func() (any, error) { return api.Stream(ctx, one) },
			"no streams":     func() (any, error) { return api.Streams(ctx, one.Tenant, "empty") },
			"subscriptions":  func() (any, error) { return api.Subscriptions(ctx, admin.SubscriptionQuery{Cluster: true}) },
			"groups":         func() (any, error) { return api.ConsumerGroups(ctx, admin.ConsumerGroupQuery{}) },
			"scrape":         func() (any, error) { return parts.Of(n.Broker()).Metrics.Gather() },
		} {
			for range 3 { // the first two calls can fill a cache
				before = visits(c.Nodes()...)
				_, err := request()
				testkit.Must(t, err)
			}
			if got := visits(c.Nodes()...) - before; got > 0 {
				t.Errorf("request %s: got %d visits of idle streams, want 0", name, got)
			}
		}
	})
}

// idleBroker is a cluster of one member, whose clock is trusted and can be set.
type idleBroker struct {
	*simcluster.Node

	cluster *simcluster.Cluster
	t       *testing.T
}

func simulateIdle(t *testing.T, test func(b idleBroker)) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		n := brokertest.AddMember(c, "a", func(cfg *broker.Config) { cfg.Cluster.Groups = 1 })
		n.Config.Now = n.Now
		test(idleBroker{n.Start(), c, t})
	})
}

func (b idleBroker) create(name string, spec admin.StreamSpec) {
	spec.Name = brokertest.Named(name)
	brokertest.CreateStream(b.t, b.Node, spec)
}

func (b idleBroker) shard(name admin.Name) admin.Shard {
	b.t.Helper()
	st, err := b.Admin().Stream(b.t.Context(), name)
	testkit.Must(b.t, err)
	return st.Shards[0]
}

// rest lets every loop, and the metrics, find the streams idle.
func (b idleBroker) rest() {
	time.Sleep(restTime)
	for range 3 {
		brokertest.Metric(b.t, b.Node, "felix_streams")
		_, err := b.Admin().Subscriptions(b.t.Context(), admin.SubscriptionQuery{})
		testkit.Must(b.t, err)
		_, err = b.Admin().ConsumerGroups(b.t.Context(), admin.ConsumerGroupQuery{})
		testkit.Must(b.t, err)
	}
}

func (b idleBroker) wantMetric(series string, want float64) {
	b.t.Helper()
	if got := brokertest.Metric(b.t, b.Node, series); got != want {
		b.t.Errorf("scrape %s: got %g, want %g", series, got, want)
	}
}

func TestIdleRecordsExpire(t *testing.T) {
	simulateIdle(t, func(b idleBroker) {
		kinds, c := []string{"Memory", "Durable", "Quorum"}, b.Client()
		for _, kind := range kinds {
			b.create(kind, admin.StreamSpec{Durability: kind, Retention: admin.Retention{MaxAge: admin.Duration(time.Hour), MaxBytes: 64 << 20}})
		}
		brokertest.CreateStream(b.t, b.Node, brokertest.CacheSpec("c", "Durable", 1))
		b.rest()
		b.StepClock(-24 * time.Hour) // the first records expire earlier than an empty shard could expect
		for _, kind := range kinds {
			brokertest.PublishNumbers(b.t, c, kind, 0, 1)
		}
		_, err := c.Cache("default", "c").Put(b.t.Context(), "k", nil, time.Hour)
		testkit.Must(b.t, err)
		b.rest()

		b.StepClock(time.Hour)
		time.Sleep(10 * time.Second)
		for _, kind := range kinds {
			if got := b.shard(brokertest.Named(kind)).OldestOffset; got != 1 {
				b.t.Errorf("%s stream after the maximum age: got oldest offset %d, want 1", kind, got)
			}
		}
		cache, err := b.Admin().Cache(b.t.Context(), brokertest.Named("c").CacheName())
		if err != nil || cache.Shards[0].Keys != 0 {
			b.t.Errorf("cache after the TTL: got %+v and error %v, want no keys", cache.Shards, err)
		}
	})
}

func TestIdleShardIsCompactedWhenDue(t *testing.T) {
	simulateIdle(t, func(b idleBroker) {
		f, hour := brokertest.CleanerFixture{Cluster: b.cluster, T: b.t}, admin.Duration(time.Hour)
		b.create("s", admin.StreamSpec{Durability: "Quorum", Compaction: admin.Compaction{Enabled: true, MinLag: hour, MaxLag: 3 * hour, TombstoneLifetime: 9 * hour}})
		large := strings.Repeat("z", 2<<10) // later records are too small to be worth a pass
		f.Publish("a1 a2 b1 b")
		f.Send(large, new(stream.Publish))
		f.WantAfter(restTime, "a1 a2 b1 b "+large)

		b.StepClock(time.Hour) // the minimum lag
		f.WantAfter(10*time.Second, "a2 b "+large)
		f.Publish("a3")
		b.StepClock(2 * time.Hour)
		f.WantAfter(restTime, "a2 b "+large+" a3")

		b.StepClock(time.Hour) // the maximum lag
		f.WantAfter(10*time.Second, "b "+large+" a3")
		time.Sleep(restTime)

		b.StepClock(6 * time.Hour) // the tombstone's lifetime
		f.WantAfter(10*time.Second, large+" a3")
	})
}

func TestIdleShardIsCompactedOnceQuiet(t *testing.T) {
	simulateIdle(t, func(b idleBroker) {
		f := brokertest.CleanerFixture{Cluster: b.cluster, T: b.t}
		b.create("s", admin.StreamSpec{Durability: "Durable", Compaction: admin.Compaction{Enabled: true}})
		f.Publish("a1 a2")
		f.WantAfter(40*time.Second, "a2")
	})
}

func TestFailureOfAnIdleShardIsReported(t *testing.T) {
	simulateIdle(t, func(b idleBroker) {
		b.create("s", admin.StreamSpec{Durability: "Durable"})
		b.rest()
		health := brokertest.CleanedShard(b.Broker()).Health
		health.WriteFailed(syscall.EIO)
		b.wantMetric("felix_shard_problems{write}", 1)
		if got := parts.Of(b.Broker()).Check("streams").Message; got == "" {
			b.t.Errorf("readiness after a failed write: got no message, want the stream's")
		}
		time.Sleep(5 * time.Second)
		if got := parts.Of(b.Broker()).NodeInfo.Report().Disk.Problem; got == "" {
			b.t.Errorf("status report after a failed write: got no disk problem, want one")
		}
		health.WriteSucceeded()
		b.wantMetric("felix_shard_problems{write}", 0)
	})
}

func TestUseOfAnIdleStreamIsMeasured(t *testing.T) {
	simulateIdle(t, func(b idleBroker) {
		ctx, c, s := b.t.Context(), b.Client(), brokertest.StreamOf("s")
		usage := func() *admin.BrokerUsage {
			time.Sleep(10 * time.Second)
			return brokertest.SteeredStatus(b.t, b.Node).Brokers[0].Usage
		}
		b.create("s", admin.StreamSpec{Durability: "Durable"})
		b.rest()
		_, err := c.Publish(ctx, s, client.Message{Payload: make([]byte, 64<<10)})
		testkit.Must(b.t, err)
		b.wantMetric("felix_stream_records_total{dev/default/s}", 1)
		if got := usage(); got.IngressRate < 1000 || got.StoredBytes < 64<<10 {
			b.t.Errorf("load after a publish of 64 KiB: got %+v, want its rate and size", got)
		}

		b.rest()
		sub, err := c.Subscribe(ctx, s, client.SubscribeConfig{})
		testkit.Must(b.t, err)
		defer sub.Close()
		b.wantMetric("felix_stream_subscriptions{dev/default/s}", 1)
		if got, err := b.Admin().Subscriptions(ctx, admin.SubscriptionQuery{}); err != nil || got.Total != 1 {
			b.t.Errorf("list the subscriptions: got %+v and error %v, want one", got, err)
		}

		b.rest()
		brokertest.PollFor(b.t, c.Group(s, "g"), 0)
		if got, err := b.Admin().ConsumerGroups(ctx, admin.ConsumerGroupQuery{}); err != nil || len(got.Groups) != 1 {
			b.t.Errorf("list the consumer groups: got %+v and error %v, want one", got, err)
		}

		b.rest()
		_, _, err = c.Read(ctx, s, client.ReadConfig{})
		testkit.Must(b.t, err)
		if got := usage(); got.EgressRate < 1000 {
			b.t.Errorf("load after a read of 64 KiB: got %+v, want its rate", got)
		}

		testkit.Must(b.t, b.Admin().DeleteStream(ctx, brokertest.Named("s")))
		if got := usage(); got.StoredBytes != 0 {
			b.t.Errorf("load after the deletion: got %+v, want no stored bytes", got)
		}
		b.wantMetric("felix_streams", 0)
	})
}
