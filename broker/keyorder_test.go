package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
)

func TestKeyHistoryStaysInOrderWhenModuloMovesItToALowerShard(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 2)
		history := keyedHistory{}
		history.publish(t, s.core.Client())
		_, err := s.core.Admin().UpdateStream(t.Context(), named("s"), admin.StreamChange{Shards: new(uint32(3))})
		testkit.Must(t, err)
		history.publish(t, s.core.Client())
		c, movedDown := s.at.Client(), 0
		for i := range 12 {
			key := fmt.Sprint("user-", i)
			if (client.Shards{Count: 3}).ShardOf([]byte(key)) >= (client.Shards{Count: 2}).ShardOf([]byte(key)) {
				continue
			}
			movedDown++
			wantPayloads(t, subscribeAll(t, c, keyedFrom(client.Earliest(), key)), history[key]...)
			if got, _ := s.follow("key="+key+"&from", "earliest", 2); got != strings.Join(history[key], "") {
				t.Errorf("over HTTP, %s has the history %q", key, got)
			}
			if order, err := c.ReadOrder(t.Context(), streamOf("s"), client.Keys(key)); err != nil || !slices.Equal(order, []uint32{1, 0, 2}) {
				t.Errorf("the read order of %s is %v: %v", key, order, err)
			}
		}
		if movedDown == 0 {
			t.Error("no key moved to a lower shard")
		}
	})
}

func TestKeyHistoryOverHTTPStaysInOrderWhenItsBrokerLosesTheShard(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const before = 200
		cluster := simcluster.Start(t, 3, withHTTP)
		ctx, a := t.Context(), cluster.Members()[0]
		createStream(t, a, admin.StreamSpec{Name: named("s"), Durability: "Quorum"})
		key := []byte("k")
		for (client.Shards{Count: 2}).ShardOf(key) == 0 {
			key = append(key, 'k')
		}
		publish := func(from, to int) {
			c := a.Client()
			for i := from; i < to; i++ {
				_, err := c.Publish(ctx, streamOf("s"), client.Message{Key: key, Payload: fmt.Appendf(nil, "%-16384d", i)})
				testkit.Must(t, err)
			}
		}
		publish(0, before)
		st, err := a.Admin().UpdateStream(ctx, named("s"), admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		publish(before, before+1)
		leader := cluster.Node(st.Shards[0].Leader)
		response := httpGet(t, cluster, leader, "events?from=earliest&key="+string(key))
		defer func() { _ = response.Body.Close() }()
		other := cluster.Members()[(slices.Index(cluster.Members(), leader)+1)%3]
		testkit.Must(t, a.Admin().PinLeader(ctx, st.Shards[0].Group, other.Name, ""))
		time.Sleep(3 * time.Second) // the unread response is stalled within shard 0's history
		for events, next := ssetest.NewReader(response.Body), 0; next <= before; {
			e, err := events.Next()
			testkit.Must(t, err)
			if got := strings.TrimSpace(e.Data); e.Type == "" {
				if got != fmt.Sprint(next) {
					t.Fatalf("got record %s, want %d", got, next)
				}
				next++
			}
		}
	})
}
