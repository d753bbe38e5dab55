package broker_test

import (
	"strconv"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// fillMessageIDs publishes records with new IDs until one fails, and returns its error.
func fillMessageIDs(t *testing.T, cl *client.Client, name string) error {
	t.Helper()
	p, err := cl.NewPublisher(streamOf(name), client.PublisherConfig{StopOnError: true, MaxBatchRecords: 1000, Linger: time.Second})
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
					_, via, _, full = startOneGroup(t, tinyMemory)
				} else {
					via = newCluster(t).AddStandalone("core", withMemory(tinyMemory)).Start()
					full = via
				}
				createStream(t, via, cacheSpec("c", durability, 1))
				for _, name := range []string{"ids", "other"} {
					createStream(t, via, admin.StreamSpec{Name: named(name), Durability: durability})
				}
				ctx, cl := t.Context(), via.Client()
				ids := cl.Group(streamOf("ids"), "g")
				_, _, err := ids.Create(ctx, 0, client.Earliest())
				testkit.Must(t, err)
				expectReason(t, fillMessageIDs(t, cl, "ids"), stream.ReasonMemoryFull, "broker "+full.Name, "in use: message IDs", "to expire")

				putKeys(t, cl.Cache("default", "c"), 0, 4) // more than the refused batch needed
				_, _, err = cl.Group(streamOf("other"), "g").Create(ctx, 0, client.Earliest())
				testkit.Must(t, err)
				_, err = cl.Publish(ctx, streamOf("other"), client.Message{ID: "first"})
				testkit.Must(t, err)

				time.Sleep(5 * time.Second)
				status, err := full.Admin().Stream(ctx, named("ids"))
				testkit.Must(t, err)
				for what, got := range map[string]float64{
					"stream status": float64(status.Shards[0].StateBytes["message_ids"]),
					"kind gauge":    metric(t, full, "felix_state_bytes{message_ids}"),
					"stream gauge":  metric(t, full, "felix_stream_state_bytes{"+named("ids").String()+"}"),
					"tenant gauge":  metric(t, full, "felix_tenant_state_bytes{"+simcluster.Tenant+"}"),
				} {
					if got < 3<<20 || got > 5<<20 {
						t.Errorf("%s: got %.0f bytes, want 3 to 5 MiB", what, got)
					}
				}
				if got, err := ids.Poll(ctx, 0, client.PollOptions{MaxRecords: 3000}); len(got) != 1000 {
					t.Errorf("poll of the full stream: got %d records and %v, want 1000", len(got), err)
				}
				testkit.Must(t, via.Admin().DeleteStream(ctx, named("ids")))
				testkit.Eventually(t, "the tombstone is measured", func() bool { return metric(t, full, "felix_history_bytes{tombstones}") > 0 })
			})
		})
	}
}

func TestBrokerThatUsesItsReserveCanBeReplaced(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, a, _, _ := startOneGroup(t, lowMemory)
		for _, name := range []string{"large", "small"} {
			createStream(t, a, cacheSpec(name, "Quorum", 1))
			fillCache(t, a.Client().Cache("default", name), "z")
		}
		time.Sleep(time.Minute) // placement learns the group's size
		y := addMember(c, "y", withMemory(lowMemory), func(cfg *broker.Config) { cfg.Cluster.Groups = 1 }).Start()
		testkit.Must(t, a.Broker().Cluster().SetDraining(t.Context(), "z", true))
		awaitSameState(t, "large", a, y)
		awaitSameState(t, "small", a, y)
		if got, limit := stateMemory(y), y.Broker().Env().Memory.StoredLimit(); got <= limit {
			t.Errorf("the new broker has %d bytes of state, want more than the common limit of %d", got, limit)
		}
	})
}
