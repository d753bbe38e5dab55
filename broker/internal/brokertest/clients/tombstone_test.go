package clients

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestTombstonesDifferFromEmptyValues(t *testing.T) {
	testkit.Long(t)
	testkit.Simulate(t, func(t *testing.T) {
		withHTTP := func(cfg *broker.Config) { cfg.HTTP = &broker.HTTP{Listen: "127.0.0.1:0", Plaintext: true} }
		c, ctx := simcluster.Start(t, 3, withHTTP), t.Context()
		c.AddRelay("relay", c.Members(), withHTTP).Start()
		for _, n := range c.Nodes() {
			s, cl := client.Stream{Namespace: "default", Name: n.Name}, n.Client()
			name := admin.Name{Tenant: simcluster.Tenant, Namespace: s.Namespace, Stream: s.Name}
			_, _, err := c.Node("n1").Admin().CreateStream(ctx, admin.StreamSpec{Name: name, Durability: "Quorum"}, "")
			testkit.Must(t, err)
			p, err := cl.NewPublisher(s, client.PublisherConfig{Idempotent: true, Linger: 10 * time.Millisecond})
			testkit.Must(t, err)
			want := []bool{false, true, true, false}
			for _, tombstone := range want {
				_, err = p.Publish(ctx, client.Message{Key: []byte("k"), Tombstone: tombstone})
				testkit.Must(t, err)
			}
			for _, m := range []client.Message{{Tombstone: true}, {Tombstone: true, Keyed: true, Payload: []byte("v")}} {
				if _, err := p.Publish(ctx, m); !strings.Contains(fmt.Sprint(err), "a key and no payload") {
					t.Errorf("publish %+v: got %v, want an invalid tombstone", m, err)
				}
			}
			testkit.Must(t, p.Close(ctx))
			if err := cl.PublishMessagesIf(ctx, s, 0, 0, client.Message{Keyed: true, Tombstone: true}); !strings.Contains(fmt.Sprint(err), "tombstones") {
				t.Errorf("publish a tombstone conditionally: got %v, want unsupported", err)
			}
			_, err = cl.Publish(ctx, s, client.Message{Keyed: true, Tombstone: true, ID: "id"})
			testkit.Must(t, err)
			want = append(want, true)

			for _, tt := range []struct {
				query, body string
				status      int
			}{
				{"key=k&tombstone=true", "", 200},
				{"key=k&tombstone=false", "", 200},
				{"key=k&tombstone=true", "v", 400},
				{"tombstone=true", "", 400},
				{"key=k&tombstone=1", "", 400},
				{"key=k&tombstone=true&format=batch", "", 400},
			} {
				url := fmt.Sprintf("http://%s/v1/streams/%s/records?%s", n.Broker().HTTPAddr(), name, tt.query)
				req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(tt.body))
				testkit.Must(t, err)
				req.Header.Set("Authorization", "Bearer "+c.Token)
				resp, err := c.HTTP().Do(req)
				testkit.Must(t, err)
				testkit.Must(t, resp.Body.Close())
				if resp.StatusCode != tt.status {
					t.Fatalf("POST %s with %q: got status %d, want %d", url, tt.body, resp.StatusCode, tt.status)
				}
			}
			want = append(want, true, false)

			sub, err := cl.Subscribe(ctx, s, client.SubscribeConfig{Start: client.Earliest(), Metadata: true})
			testkit.Must(t, err)
			var got []bool
			for range want {
				e, err := sub.Next(ctx)
				testkit.Must(t, err)
				got = append(got, e.Metadata.Tombstone())
			}
			if !slices.Equal(got, want) {
				t.Errorf("tombstones through %s: got %v, want %v", n.Name, got, want)
			}
		}
	})
}

// publishToShard chooses a key's shard of stream s, as a Kafka producer does. A nil value is a tombstone.
func publishToShard(t *testing.T, c *client.Client, shard uint32, key string, value []byte) {
	t.Helper()
	f, err := c.NewForwarder(brokertest.StreamOf("s"))
	testkit.Must(t, err)
	defer f.Close()
	records, done := wire.RecordsOf(value), make(chan error, 1)
	records.Meta = records.Meta.Append(1, wire.Attributes{Keyed: true, Key: []byte(key), Null: value == nil})
	f.Send(&client.Forward{Shard: &shard, Records: records, Done: func(_ uint64, err error) { done <- err }})
	testkit.Must(t, <-done)
}

func withoutKeptTombstones(cfg *broker.Config) { cfg.Tuning.FormatVersion = 8 }

func TestFormat8RejectsATombstoneWhileAnotherShardHasItsKey(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3, brokertest.WithHTTP, withoutKeptTombstones)
		core := c.Members()[0]
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum", Shards: 2, Compaction: admin.Compaction{Enabled: true}})
		c.AddRelay("relay", c.Members(), brokertest.WithHTTP).Start()
		var keys []string // the routing selects shard 0
		for i := 0; len(keys) < 3; i++ {
			if wire.ShardOf(fmt.Append(nil, i), true, 2, wire.RoutingModulo) == 0 {
				keys = append(keys, fmt.Sprint(i))
			}
		}
		for _, n := range c.Nodes() {
			cl, site := n.Client(), &httpSite{t: t, c: c, core: core, at: n}
			p, err := cl.NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{Idempotent: true, Linger: time.Millisecond})
			testkit.Must(t, err)
			deleteAll := func() (err error) {
				var last *client.Pending
				for _, key := range keys {
					last, err = p.Publish(brokertest.Bounded(t), client.Message{Key: []byte(key), Tombstone: true})
					testkit.Must(t, err)
				}
				_, err = last.Wait(brokertest.Bounded(t))
				return err
			}
			publishToShard(t, cl, 0, keys[0], []byte("in its own shard"))
			publishToShard(t, cl, 1, keys[1], []byte("live"))
			publishToShard(t, cl, 1, keys[2], []byte("deleted"))
			publishToShard(t, cl, 1, keys[2], nil)

			if err, want := deleteAll(), fmt.Sprintf("key %q has a value in shard 1", keys[1]); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("delete through %s: got %v, want %s", n.Name, err, want)
			}
			const post = "POST " + streamURL + "records?tombstone=true&key="
			site.check(post+keys[0], "", http.StatusOK, `"shard":0`)
			site.check(post+keys[1], "", http.StatusBadRequest, "--shard 1")
			site.check(post+keys[2], "", http.StatusOK, `"shard":0`)
			publishToShard(t, cl, 1, keys[1], nil)
			if err := deleteAll(); err != nil {
				t.Errorf("delete through %s after the remedy: got %v, want success", n.Name, err)
			}
		}
	})
}

func TestFormat8RejectsATombstoneWhileAnotherShardIsDown(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3, brokertest.WithHTTP, withoutKeptTombstones)
		brokertest.CreateStream(t, c.Members()[0], admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Shards: 2, Compaction: admin.Compaction{Enabled: true}})
		st, err := c.Members()[0].Admin().Stream(brokertest.Bounded(t), brokertest.Named("s"))
		testkit.Must(t, err)
		_, err = c.Members()[0].Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(3))})
		brokertest.WantNotFinalized(t, err)
		site := &httpSite{t: t, c: c, at: c.Node(st.Shards[0].Owner)}
		publishToShard(t, site.at.Client(), 1, "cy", []byte("live")) // the routing selects shard 0
		c.Node(st.Shards[1].Owner).Kill()
		site.check("POST "+streamURL+"records?key=cy&tombstone=true", "", http.StatusServiceUnavailable, "search of shard 1")
		site.check("POST "+streamURL+"records?key=cy", "value", http.StatusOK, `"offset":0`)
	})
}
