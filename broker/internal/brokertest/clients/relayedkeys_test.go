package clients

import (
	"errors"
	"fmt"
	"io"
	"net/http"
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
	"felix.dev/felix/internal/testkit/ssetest"
)

// publishSparseKey publishes a record of the key ann for each payload, each followed by 2,000 records of other keys.
func publishSparseKey(t *testing.T, c *client.Client, payloads ...string) {
	t.Helper()
	p, err := c.NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{Idempotent: true})
	testkit.Must(t, err)
	for _, payload := range payloads {
		_, err := p.Publish(t.Context(), client.Message{Key: []byte("ann"), Payload: []byte(payload)})
		testkit.Must(t, err)
		for i := range 2000 {
			_, err := p.Publish(t.Context(), client.Message{Key: fmt.Append(nil, "user-", i%50), Payload: []byte("other")})
			testkit.Must(t, err)
		}
	}
	testkit.Must(t, p.Close(t.Context()))
}

func withShortBackfill(cfg *broker.Config) { cfg.Relay.Backfill = 8 }

func TestKeyHistoryThroughRelaysTransfersOnlyMatches(t *testing.T) {
	testkit.Long(t)
	for _, durability := range []string{"Memory", "Durable"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := brokertest.NewCluster(t)
				core := c.AddStandalone("core").Start()
				brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("s"), Durability: durability, Shards: 2})
				near := c.AddRelay("near", []*simcluster.Node{core}, withShortBackfill).Start()
				far := c.AddRelay("far", []*simcluster.Node{near}, withShortBackfill).Start()
				writer, through := core.Client(), far.Client()
				publishSparseKey(t, writer, "a", "b", "c")
				brokertest.SubscribeAll(t, through, client.StreamConfig{}) // starts the feeds
				var subs []*client.StreamSubscription
				for _, step := range []struct {
					start client.Start
					want  []string
				}{
					{client.Last(2), []string{"b", "c"}},
					{client.Last(20), []string{"a", "b", "c"}},
					{client.Earliest(), []string{"a", "b", "c"}},
				} {
					time.Sleep(time.Second)
					before := brokertest.Metric(t, core, "felix_egress_records_total")
					sub := brokertest.SubscribeAll(t, through, keyedFrom(step.start, "ann"))
					wantPayloads(t, sub, step.want...)
					time.Sleep(time.Second)
					if sent := brokertest.Metric(t, core, "felix_egress_records_total") - before; sent != float64(len(step.want)) {
						t.Errorf("from %v: upstream sent %v records for %d matches", step.start, sent, len(step.want))
					}
					if n := brokertest.Metric(t, far, "felix_relay_history_subscriptions"); n != 0 {
						t.Errorf("from %v: %v history subscriptions remain", step.start, n)
					}
					subs = append(subs, sub)
				}
				publishSparseKey(t, writer, "d")
				for _, sub := range subs {
					wantPayloads(t, sub, "d")
				}
			})
		})
	}
}

func TestKeyHistoryThroughARelayWithManyAndLargeMatches(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		through, writer := c.AddRelay("relay", []*simcluster.Node{core}, withShortBackfill).Start().Client(), core.Client()
		p, err := writer.NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{Idempotent: true})
		testkit.Must(t, err)
		const records = 4000
		size := func(i int) int {
			if i%1000 == 500 {
				return 600 << 10
			}
			return 500
		}
		for i := range records {
			_, err := p.Publish(ctx, client.Message{Key: fmt.Append(nil, i%2), Payload: make([]byte, size(i))})
			testkit.Must(t, err)
		}
		testkit.Must(t, p.Close(ctx))
		sub, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Last(records), Keys: client.Keys("0"), Metadata: true, NoReconnect: true})
		testkit.Must(t, err)
		for i := 0; i < records; i += 2 {
			e, err := sub.Next(ctx)
			if err != nil || e.Offset != uint64(i) || e.Gap != 0 || len(e.Payload) != size(i) || string(e.Metadata.Key) != "0" || e.Metadata.Time.IsZero() {
				t.Fatalf("record %d: offset %d, gap %d, %d bytes, %+v, %v", i, e.Offset, e.Gap, len(e.Payload), e.Metadata, err)
			}
		}
		if sent := brokertest.Metric(t, core, "felix_egress_records_total"); sent > records/2+8 {
			t.Errorf("upstream sent %v records for %d matches and a backfill of 8", sent, records/2)
		}
	})
}

func TestKeyHistoryOverHTTPAtAFollowerTransfersOnlyMatches(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t, brokertest.WithHTTP)
		c.createProxied(1)
		c.lead(c.z)
		publishSparseKey(t, c.client(), "first", "second", "third", "fourth", "fifth")
		page := func(query string) string {
			response := httpGet(t, c.Cluster, c.a, "records?"+query)
			body, err := io.ReadAll(response.Body)
			testkit.Must(t, errors.Join(err, response.Body.Close()))
			if response.StatusCode != http.StatusOK {
				t.Fatalf("%s: status %d: %s", query, response.StatusCode, body)
			}
			return string(body)
		}
		page("last=1") // fills the fed shard's ring
		before, start := brokertest.Metric(t, c.z, "felix_egress_records_total"), time.Now()
		for query, want := range map[string]int{"key=ann&last=4": 4, "key=ann&last=20": 5, "key=ann&from=1": 4, "key=absent&last=1": 0, "key=absent": 0} {
			if body := page(query); strings.Count(body, `"offset"`) != want {
				t.Errorf("%s: want %d records, got %s", query, want, body)
			}
		}
		response := httpGet(t, c.Cluster, c.a, "events?key=ann&last=4")
		defer func() { _ = response.Body.Close() }()
		events := ssetest.NewReader(response.Body)
		brokertest.WantSocketEvent(t, events, "start", "")
		for _, payload := range []string{"second", "third", "fourth", "fifth"} {
			brokertest.WantSocketEvent(t, events, "", payload)
		}
		if sent := brokertest.Metric(t, c.z, "felix_egress_records_total") - before; sent > 17 {
			t.Errorf("the leader sent %v records for 17 matches", sent)
		}
		if took := time.Since(start); took > time.Second {
			t.Errorf("the requests took %v, so one waited for a periodic position report", took)
		}
	})
}

func TestRelayFindsRecentMatchesWithoutUpstream(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		through := c.AddRelay("relay", []*simcluster.Node{core}).Start().Client()
		publishSparseKey(t, core.Client(), "a", "b", "c")
		wantPayloads(t, brokertest.SubscribeAll(t, through, keyedFrom(client.Last(1), "ann")), "c")
		core.Kill()
		sub, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Last(2), Keys: client.Keys("ann"), NoReconnect: true})
		testkit.Must(t, err)
		if e, err := sub.Next(ctx); err != nil || string(e.Payload) != "b" {
			t.Errorf("got %+v, %v", e, err)
		}
		_, err = through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Last(3), Keys: client.Keys("ann"), NoReconnect: true})
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Reason != "upstream_unavailable" || !errors.Is(err, client.ErrRetryable) {
			t.Errorf("a match before the ring: got %v, want a retryable upstream_unavailable", err)
		}
	})
}

func TestSlowSearchThroughAFedShardIsNotRetryable(t *testing.T) {
	testkit.Long(t)
	smallRing := func(cfg *broker.Config) { cfg.Streams.TailBytes = 1 << 20 }
	for name, start := range map[string]func(*testing.T) (*httpSite, *client.Client){
		"relays": func(t *testing.T) (*httpSite, *client.Client) {
			s := newHTTPSite(t, smallRing)
			near := s.c.AddRelay("near", []*simcluster.Node{s.core}, withShortBackfill).Start()
			s.at = s.c.AddRelay("far", []*simcluster.Node{near}, withShortBackfill, brokertest.WithHTTP).Start()
			s.create("Durable", 1)
			return s, s.at.Client()
		},
		"proxy": func(t *testing.T) (*httpSite, *client.Client) {
			c := newHiddenCluster(t, brokertest.WithHTTP, smallRing)
			c.createProxied(1)
			c.lead(c.z)
			return &httpSite{t, c.Cluster, c.z, c.a}, c.client()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				s, through := start(t)
				for range 20 {
					_, err := through.Publish(t.Context(), brokertest.StreamOf("s"), client.Message{Key: []byte("k"), Payload: make([]byte, 200<<10)})
					testkit.Must(t, err)
				}
				s.check("GET "+streamURL+"records?last=1", "", 200, `"offset"`) // starts the feed
				time.Sleep(time.Second)
				s.core.Disk().SetReadLatency(700 * time.Millisecond)
				defer s.core.Disk().Heal()
				_, err := through.Subscribe(t.Context(), brokertest.StreamOf("s"), client.SubscribeConfig{
					Start: client.Last(3), Keys: client.KeyPrefixes("zz"),
					OnRetry: func(err error) { t.Errorf("the client repeats the search after: %v", err) },
				})
				if reasonOf(err) != wire.ReasonKeyFilter || errors.Is(err, client.ErrRetryable) {
					t.Errorf("got %v, want a permanent key_filter error", err)
				}
				s.check("GET "+streamURL+"events?key_prefix=zz&last=3", "", 400, "timed out; start at an offset or a time")
			})
		})
	}
}
