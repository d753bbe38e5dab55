package clients

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
)

// keyedHistory records the payloads that were published to stream s for each key.
type keyedHistory map[string][]string

// publish adds one record for each of twelve keys, and one for a binary key.
func (h keyedHistory) publish(t *testing.T, c *client.Client) {
	t.Helper()
	p, err := c.NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{Idempotent: true})
	testkit.Must(t, err)
	for i := range 13 {
		key := fmt.Sprint("user-", i)
		if i == 12 {
			key = "\xff\x00"
		}
		payload := fmt.Sprintf("%d.%d", i, len(h[key]))
		_, err := p.Publish(t.Context(), client.Message{Key: []byte(key), Payload: []byte(payload)})
		testkit.Must(t, err)
		h[key] = append(h[key], payload)
	}
	testkit.Must(t, p.Close(t.Context()))
}

func wantPayloads(t *testing.T, sub *client.StreamSubscription, want ...string) {
	t.Helper()
	for _, payload := range want {
		if e, err := sub.Next(brokertest.Bounded(t)); err != nil || string(e.Payload) != payload || e.Gap != 0 {
			t.Fatalf("got %q with gap %d, %v; want %q", e.Payload, e.Gap, err, payload)
		}
	}
}

func keyedFrom(start client.Start, keys ...string) client.StreamConfig {
	return client.StreamConfig{SubscribeConfig: client.SubscribeConfig{Start: start, Keys: client.Keys(keys...)}}
}

func httpGet(t *testing.T, c *simcluster.Cluster, at *simcluster.Node, path string) *http.Response {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, at.Broker().HTTPURL()+"/v1/streams/dev/default/s/"+path, nil)
	testkit.Must(t, err)
	r.Header.Set("Authorization", "Bearer "+c.Token)
	response, err := c.HTTP().Do(r)
	testkit.Must(t, err)
	return response
}

func TestKeyFiltersAcrossAddedShardsFailoverAndARelay(t *testing.T) {
	testkit.Long(t)
	for _, durability := range []string{"Memory", "Durable", "Quorum"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := newHiddenCluster(t, brokertest.WithHTTP)
				c.create("s", durability, 1)
				direct, relayed := c.client(), c.AddRelay("relay", []*simcluster.Node{c.a}).Start().Client()
				h := keyedHistory{}
				h.publish(t, direct)
				h.publish(t, direct)
				moved := "user-0" // a key that the added shards take over
				for i := 0; wire.ShardOf([]byte(moved), true, 3, wire.RoutingJump) == 0; i++ {
					moved = fmt.Sprint("user-", i)
				}
				var live []*client.StreamSubscription
				for _, from := range []*client.Client{direct, relayed} {
					live = append(live, brokertest.SubscribeAll(t, from, keyedFrom(client.Last(1), moved)))
				}
				_, err := c.a.Broker().Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(3))})
				testkit.Must(t, err)
				time.Sleep(10 * time.Second)
				since := time.Now()
				h.publish(t, direct)
				if durability == "Quorum" {
					c.lead(c.z)
					c.z.Kill()
				}
				h.publish(t, direct)
				for i, from := range []*client.Client{direct, relayed} {
					wantPayloads(t, live[i], h[moved][1:]...)
					wantPayloads(t, brokertest.SubscribeAll(t, from, keyedFrom(client.Earliest(), moved)), h[moved]...)
					wantPayloads(t, brokertest.SubscribeAll(t, from, keyedFrom(client.Earliest(), "\xff\x00")), h["\xff\x00"]...)
					cfg := keyedFrom(client.Latest(), moved)
					cfg.Since = since
					wantPayloads(t, brokertest.SubscribeAll(t, from, cfg), h[moved][2:]...)
					events, _, err := from.Read(brokertest.Bounded(t), brokertest.StreamOf("s"), client.ReadConfig{Keys: client.Keys(moved), Last: 1})
					if err != nil || len(events) != 1 || string(events[0].Payload) != h[moved][1] {
						t.Errorf("the last record in shard 0: %+v, %v", events, err)
					}
				}
				resume := keyedFrom(client.Latest(), moved)
				resume.Positions = live[0].Positions()
				h.publish(t, direct)
				wantPayloads(t, brokertest.SubscribeAll(t, direct, resume), h[moved][4])

				response := httpGet(t, c.Cluster, c.a, "events?from=earliest&key=absent&key="+moved)
				defer func() { _ = response.Body.Close() }()
				events := ssetest.NewReader(response.Body)
				brokertest.WantSocketEvent(t, events, "start", "")
				for _, payload := range h[moved] {
					brokertest.WantSocketEvent(t, events, "", payload)
				}
			})
		})
	}
}

func TestQuietKeyResumesAfterItsStartWasTrimmed(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, _, core := brokertest.StartCore(t)
		c, h := core.Client(), keyedHistory{}
		var positions []uint64
		sub, err := c.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{
			Keys: client.KeyPrefixes("quiet"), OnPosition: func(p uint64) { positions = append(positions, p) },
		})
		testkit.Must(t, err)
		defer func() { testkit.Must(t, sub.Close()) }()
		h.publish(t, c)
		wait, cancel := context.WithTimeout(ctx, 12*time.Second)
		defer cancel()
		if _, err := sub.Next(wait); !errors.Is(err, context.DeadlineExceeded) || !slices.Equal(positions, []uint64{13}) {
			t.Fatalf("positions %v, %v", positions, err)
		}
		_, err = c.Trim(ctx, brokertest.StreamOf("s"), client.Trim{Before: 13})
		testkit.Must(t, err)
		core.Kill()
		core.Start()
		_, err = core.Client().Publish(brokertest.Bounded(t), brokertest.StreamOf("s"), client.Message{Key: []byte("quiet one"), Payload: []byte("p")})
		testkit.Must(t, err)
		if e, err := sub.Next(brokertest.Bounded(t)); err != nil || string(e.Payload) != "p" || e.Gap != 0 {
			t.Errorf("got %+v, %v", e, err)
		}
	})
}

func TestKeyFiltersOverHTTPAndTheirLimits(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t, brokertest.WithHTTP)
		c.create("s", "Durable", 1)
		h, cl := keyedHistory{}, c.client()
		h.publish(t, cl)
		h.publish(t, cl)
		for _, step := range []struct {
			query           string
			status, records int
			want            string
		}{
			{"key=user-1", 200, 2, `"payload":"1.1"`},
			{"key_prefix=user-1&key=user-2", 200, 8, `"next":26`},
			{"key=%FF%00&last=1", 200, 1, `"payload":"12.1"`},
			{"key_prefix_base64=_w&key_base64=dXNlci0z", 200, 4, `"payload":"12.0"`},
			{"last=3", 200, 3, `"offset":23`},
			{"key=", 200, 0, `"next":26`},
			{"key_base64=*", 400, 0, "must be base64"},
			{"last=1&from=0", 400, 0, "cannot be combined"},
			{"last=10001", 400, 0, "from 1 to 10000"},
			{"shard=0&shard=0", 400, 0, "repeated"},
			{strings.Repeat("key=a&", wire.MaxFilterTerms+1), 400, 0, wire.ReasonKeyFilter},
		} {
			response := httpGet(t, c.Cluster, c.a, "records?"+step.query)
			body, err := io.ReadAll(response.Body)
			testkit.Must(t, errors.Join(err, response.Body.Close()))
			if response.StatusCode != step.status || strings.Count(string(body), `"offset"`) != step.records || !strings.Contains(string(body), step.want) {
				t.Errorf("%.60s: status %d: %s", step.query, response.StatusCode, body)
			}
		}
		for query, first := range map[string]string{"last=1": "5.1", "since=2000-01-01T00:00:00Z": "5.0"} {
			response := httpGet(t, c.Cluster, c.a, "events?key=user-5&"+query)
			events := ssetest.NewReader(response.Body)
			brokertest.WantSocketEvent(t, events, "start", "")
			brokertest.WantSocketEvent(t, events, "", first)
			testkit.Must(t, response.Body.Close())
		}
		oversized := client.KeyPrefixes(strings.Repeat("p", wire.MaxFilterPrefix+1))
		for code, keys := range map[wire.Code]client.KeyFilter{wire.CodeInvalidRequest: client.Keys(), wire.CodeLimitExceeded: oversized} {
			_, err := cl.Subscribe(brokertest.Bounded(t), brokertest.StreamOf("s"), client.SubscribeConfig{Keys: keys})
			if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != code || e.Reason != wire.ReasonKeyFilter {
				t.Errorf("got %v, want %v", err, code)
			}
		}
	})
}
