//go:build compat

package compat

import (
	"context"
	"fmt"
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// TestRelayFiltersKeysForAReleasedUpstream reads a key's history from before the relay's tail ring.
func TestRelayFiltersKeysForAReleasedUpstream(t *testing.T) {
	t.Parallel()
	forEachStatefulRelease(t, func(t *testing.T, released *build) {
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
		defer cancel()
		d, inbox := newStandalone(t, released), client.Stream{Namespace: "default", Name: "inbox"}
		d.startAll(t, released)
		d.felix(t, released, "stream", "create", inbox.Name)
		p, err := d.dial(t).NewPublisher(inbox, client.PublisherConfig{})
		testkit.Must(t, err)
		const keys, rounds = 3000, 4
		for i := range keys * rounds {
			_, err := p.Publish(ctx, client.Message{Key: fmt.Append(nil, "user-", i%keys), Payload: fmt.Append(nil, i/keys)})
			testkit.Must(t, err)
		}
		testkit.Must(t, p.Close(ctx))

		relay, addr := d.newRelay(t, d.client.Addrs[0], nil)
		d.startRelay(t, relay, current)
		cfg := d.client
		cfg.Addrs, cfg.ServerName = []string{addr}, "localhost"
		through, err := client.Dial(ctx, cfg)
		testkit.Must(t, err)
		defer through.Close()
		for start, first := range map[client.Start]int{client.Earliest(): 0, client.Last(20): 0, client.Last(3): 1, client.At(keys): 1} {
			sub, err := through.Subscribe(ctx, inbox, client.SubscribeConfig{Start: start, Keys: client.Keys("user-7"), NoReconnect: true})
			testkit.Must(t, err)
			for round := first; round < rounds; round++ {
				if e, err := sub.Next(ctx); err != nil || string(e.Payload) != fmt.Sprint(round) || e.Offset != uint64(round*keys+7) || e.Gap != 0 {
					t.Fatalf("from %v, record %d: %+v, %v", start, round, e, err)
				}
			}
		}
	})
}
