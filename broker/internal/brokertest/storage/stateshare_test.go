package storage

import (
	"strconv"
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

// fillMessageIDs publishes records with new IDs until one fails, and returns its error.
func fillMessageIDs(t *testing.T, cl *client.Client, name string) error {
	t.Helper()
	p, err := cl.NewPublisher(brokertest.StreamOf(name), client.PublisherConfig{StopOnError: true, MaxBatchRecords: 1000, Linger: time.Second})
	testkit.Must(t, err)
	for i := 0; i < 100_000 && err == nil; i++ {
		_, err = p.Publish(t.Context(), client.Message{ID: strconv.Itoa(i)})
	}
	return p.Close(t.Context())
}

func TestMessageIDsOfOneStreamDoNotBlockOthers(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, durability := range []string{"Durable", "Quorum"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				var via, full *simcluster.Node
				if durability == "Quorum" {
					_, via, _, full = brokertest.StartOneGroup(t, brokertest.TinyMemory)
				} else {
					via = brokertest.NewCluster(t).AddStandalone("core", brokertest.WithMemory(brokertest.TinyMemory)).Start()
					full = via
				}
				brokertest.CreateStream(t, via, brokertest.CacheSpec("c", durability, 1))
				for _, name := range []string{"ids", "other"} {
					brokertest.CreateStream(t, via, admin.StreamSpec{Name: brokertest.Named(name), Durability: durability})
				}
				ctx, cl := t.Context(), via.Client()
				ids := cl.Group(brokertest.StreamOf("ids"), "g")
				_, _, err := ids.Create(ctx, 0, client.Earliest())
				testkit.Must(t, err)
				brokertest.ExpectReason(t, fillMessageIDs(t, cl, "ids"), stream.ReasonMemoryFull, "broker "+full.Name, "in use: message IDs", "to expire")

				putKeys(t, cl.Cache("default", "c"), 0, 4) // more than the refused batch needed
				_, _, err = cl.Group(brokertest.StreamOf("other"), "g").Create(ctx, 0, client.Earliest())
				testkit.Must(t, err)
				_, err = cl.Publish(ctx, brokertest.StreamOf("other"), client.Message{ID: "first"})
				testkit.Must(t, err)

				time.Sleep(5 * time.Second)
				status, err := full.Admin().Stream(ctx, brokertest.Named("ids"))
				testkit.Must(t, err)
				for what, got := range map[string]float64{
					"stream status": float64(status.Shards[0].StateBytes["message_ids"]),
					"kind gauge":    brokertest.Metric(t, full, "felix_state_bytes{message_ids}"),
					"stream gauge":  brokertest.Metric(t, full, "felix_stream_state_bytes{"+brokertest.Named("ids").String()+"}"),
					"tenant gauge":  brokertest.Metric(t, full, "felix_tenant_state_bytes{"+simcluster.Tenant+"}"),
				} {
					if got < 3<<20 || got > 5<<20 {
						t.Errorf("%s: got %.0f bytes, want 3 to 5 MiB", what, got)
					}
				}
				if got, err := ids.Poll(ctx, 0, client.PollOptions{MaxRecords: 3000}); len(got) != 1000 {
					t.Errorf("poll of the full stream: got %d records and %v, want 1000", len(got), err)
				}
				testkit.Must(t, via.Admin().DeleteStream(ctx, brokertest.Named("ids")))
				testkit.Eventually(t, "the tombstone is measured", func() bool { return brokertest.Metric(t, full, "felix_history_bytes{tombstones}") > 0 })
			})
		})
	}
}

func TestBrokerThatUsesItsReserveCanBeReplaced(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, a, _, _ := brokertest.StartOneGroup(t, brokertest.LowMemory)
		for _, name := range []string{"large", "small"} {
			brokertest.CreateStream(t, a, brokertest.CacheSpec(name, "Quorum", 1))
			brokertest.FillCache(t, a.Client().Cache("default", name), "z")
		}
		time.Sleep(time.Minute) // placement learns the group's size
		y := brokertest.AddMember(c, "y", brokertest.WithMemory(brokertest.LowMemory), func(cfg *broker.Config) { cfg.Cluster.Groups = 1 }).Start()
		testkit.Must(t, parts.Of(a.Broker()).Cluster.SetDraining(t.Context(), "z", true))
		awaitSameState(t, "large", a, y)
		awaitSameState(t, "small", a, y)
		if got, limit := stateMemory(y), parts.Of(y.Broker()).Env.Memory.StoredLimit(); got <= limit {
			t.Errorf("the new broker has %d bytes of state, want more than the common limit of %d", got, limit)
		}
	})
}
