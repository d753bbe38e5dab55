package clients

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
	"felix.dev/felix/internal/testkit/simcluster"
)

// publishAcrossAdditions publishes n numbered records of 1 KiB with the key cy before and after each addition. The key is
// in shard 2 of 4.
func publishAcrossAdditions(t *testing.T, at *simcluster.Node, n int, counts ...uint32) (payloads []string) {
	t.Helper()
	for i := 0; ; i++ {
		c := at.Client()
		for range n {
			payload := fmt.Sprintf("%-1024d", len(payloads))
			_, err := c.Publish(brokertest.Bounded(t), brokertest.StreamOf("s"), client.Message{Key: []byte("cy"), Payload: []byte(payload)})
			testkit.Must(t, err)
			payloads = append(payloads, payload)
		}
		if i == len(counts) {
			return payloads
		}
		_, err := at.Admin().UpdateStream(t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: &counts[i]})
		testkit.Must(t, err)
		time.Sleep(1200 * time.Millisecond)
	}
}

func TestSubscribeAllKeepsAMovedKeyInOrder(t *testing.T) {
	testkit.Long(t)
	for _, durability := range []string{"Memory", "Durable"} {
		t.Run(durability, func(t *testing.T) {
			eachHTTPSite(t, func(t *testing.T, s *httpSite) {
				s.create(durability, 1)
				c, began := s.at.Client(func(cfg *client.Config) { cfg.StreamWindow = 16 << 10 }), time.Now()
				filters := []client.KeyFilter{{}, client.Keys("cy"), client.KeyPrefixes("c")}
				var stalled []*client.StreamSubscription
				for _, keys := range filters {
					stalled = append(stalled, brokertest.SubscribeAll(t, c, client.StreamConfig{SubscribeConfig: client.SubscribeConfig{Keys: keys}}))
				}
				want := publishAcrossAdditions(t, s.core, 20, 4, 5, 6, 7)
				for i, keys := range filters {
					wantPayloads(t, stalled[i], want[:30]...)
					cfg := client.StreamConfig{SubscribeConfig: client.SubscribeConfig{Keys: keys}, Positions: stalled[i].Positions()}
					wantPayloads(t, stalled[i], want[30:]...)
					wantPayloads(t, brokertest.SubscribeAll(t, c, cfg), want[30:]...)

					cfg.Positions, cfg.Start, cfg.ToEnd = nil, client.Earliest(), true
					stored := brokertest.SubscribeAll(t, c, cfg)
					wantPayloads(t, stored, want...)
					if _, err := stored.Next(brokertest.Bounded(t)); !errors.Is(err, client.ErrEndReached) {
						t.Errorf("after the stored records of %v: got %v, want ErrEndReached", keys, err)
					}
					if cfg.Since = began.Add(time.Second); durability == "Durable" {
						wantPayloads(t, brokertest.SubscribeAll(t, c, cfg), want[20:]...)
					}
				}
				wantPayloads(t, brokertest.SubscribeAll(t, c, keyedFrom(client.Last(45), "cy")), want[55:]...)
			})
		})
	}
}

func TestSubscribeAllFindsAKeyInAChosenShard(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		publishAcrossAdditions(t, s.core, 1, 4)
		c, cfg := s.at.Client(), keyedFrom(client.Latest(), "cy")
		live := brokertest.SubscribeAll(t, c, cfg)
		cfg.Positions = live.Positions()
		time.Sleep(time.Second)
		began := time.Now()
		fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), 3, "cy", "chosen")
		if wantPayloads(t, live, "chosen"); time.Since(began) > 3*time.Second {
			t.Errorf("the record arrived after %v of simulated time, want at most 3s", time.Since(began))
		}
		wantPayloads(t, brokertest.SubscribeAll(t, c, cfg), "chosen")
	})
}

func TestSubscribeAllFollowsAKeyIntoARecreatedStream(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newHTTPSite(t)
		s.create("Durable", 4)
		cfg := keyedFrom(client.Latest(), "cy")
		cfg.SkipLost = true
		sub := brokertest.SubscribeAll(t, s.core.Client(), cfg)
		wantPayloads(t, sub, publishAcrossAdditions(t, s.core, 3)...)
		s.loseDisk()
		s.create("Durable", 1)
		time.Sleep(10 * time.Second)
		wantPayloads(t, sub, publishAcrossAdditions(t, s.core, 3, 4, 5)...)
	})
}

func TestSubscribeAllNeedsOnlyTheShardOfItsKey(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3)
		brokertest.CreateStream(t, c.Members()[0], admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Shards: 4})
		want := publishAcrossAdditions(t, c.Members()[0], 3)
		st, err := c.Members()[0].Admin().Stream(t.Context(), brokertest.Named("s"))
		testkit.Must(t, err)
		owner := st.Shards[2].Owner
		c.Node(st.Shards[slices.IndexFunc(st.Shards, func(sh admin.Shard) bool { return sh.Owner != owner })].Owner).Kill()
		cl := c.Node(owner).Client()
		wantPayloads(t, brokertest.SubscribeAll(t, cl, keyedFrom(client.Earliest(), "cy")), want...)
		wantPayloads(t, brokertest.SubscribeAll(t, cl, keyedFrom(client.Last(2), "cy")), want[1:]...)
		live := brokertest.SubscribeAll(t, cl, keyedFrom(client.Latest(), "cy"))
		wantPayloads(t, live, publishAcrossAdditions(t, c.Node(owner), 1)...)
	})
}

func TestSubscribeAllContinuesWhenABrokerLearnsOfShardsLate(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3)
		brokertest.CreateStream(t, c.Members()[0], admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"})
		st, err := c.Members()[0].Admin().Stream(t.Context(), brokertest.Named("s"))
		testkit.Must(t, err)
		owner, late := c.Node(st.Shards[0].Owner), ""
		var subs []*client.StreamSubscription
		for _, n := range c.Members() {
			subs = append(subs, brokertest.SubscribeAll(t, n.Client(), keyedFrom(client.Latest(), "cy")), brokertest.SubscribeAll(t, n.Client(), client.StreamConfig{}))
			if n != owner {
				late = n.Name
			}
		}
		c.Net.Isolate(late)
		defer time.AfterFunc(700*time.Millisecond, func() { c.Net.Rejoin(late) }).Stop()
		want := publishAcrossAdditions(t, owner, 2, 12)
		for _, sub := range subs {
			wantPayloads(t, sub, want...)
		}
	})
}
