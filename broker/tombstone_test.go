package broker_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestTombstonesDifferFromEmptyValues(t *testing.T) {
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
