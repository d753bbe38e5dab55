package clients

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// Metadata survives forwarding, replication, a shard move and a restart while a broker is down.
func TestRecordMetadata(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t, func(cfg *broker.Config) { cfg.RecordPublishers = true })
		relay := c.AddRelay("relay", []*simcluster.Node{c.a}).Start()
		proxied, relayed := c.client(), relay.Client()
		streams := []string{"Quorum", "Durable", "Memory"}
		var messages []client.Message
		for i := range 40 {
			m := client.Message{Payload: fmt.Append(nil, i), Keyed: i%5 > 0}
			if i%5 > 1 {
				m.Key = fmt.Append(nil, i/2)
			}
			if i%3 == 1 {
				m.Headers = []client.Header{{Name: "n", Value: m.Payload}, {Name: "n", Value: []byte{0xff}}}
			}
			messages = append(messages, m)
		}
		const shards = 3
		stored := map[string][][]client.Event{}
		for _, name := range streams {
			c.create(name, name, shards)
			live, err := relayed.Subscribe(brokertest.Bounded(t), brokertest.StreamOf(name), client.SubscribeConfig{Metadata: true})
			testkit.Must(t, err)
			for i, through := range []*client.Client{proxied, relayed} {
				p, err := through.NewPublisher(brokertest.StreamOf(name), client.PublisherConfig{Idempotent: true, Linger: time.Minute, MaxBatchRecords: 4})
				testkit.Must(t, err)
				for _, m := range messages[20*i:][:20] {
					_, err := p.Publish(brokertest.Bounded(t), m)
					testkit.Must(t, err)
				}
				testkit.Must(t, p.Close(brokertest.Bounded(t)))
			}
			got := make([]client.Message, len(messages))
			for shard := range uint32(shards) {
				events, _, err := relayed.Read(brokertest.Bounded(t), brokertest.StreamOf(name), client.ReadConfig{Shard: shard})
				testkit.Must(t, err)
				stored[name] = append(stored[name], events)
				for _, e := range events {
					i, err := strconv.Atoi(string(e.Payload))
					m := e.Metadata
					if err != nil || m.Publisher == "" || m.Time.IsZero() {
						t.Fatalf("%s: record %q has metadata %+v", name, e.Payload, m)
					}
					got[i] = client.Message{Payload: e.Payload, Key: m.Key, Keyed: m.Keyed, Headers: m.Headers}
				}
			}
			if diff := cmp.Diff(messages, got, cmpopts.EquateEmpty()); diff != "" {
				t.Fatalf("%s (-want +got):\n%s", name, diff)
			}
			c.expectEvents(live, stored[name][0])
		}
		replay := func(through *client.Client, names []string) {
			for _, name := range names {
				for shard, want := range stored[name] {
					since := want[len(want)/2].Metadata.Time
					first := slices.IndexFunc(want, func(e client.Event) bool { return e.Metadata.Time.Equal(since) })
					sub, err := through.SubscribeSince(brokertest.Bounded(t), brokertest.StreamOf(name), since, client.SubscribeConfig{Shard: uint32(shard), Metadata: true})
					testkit.Must(t, err)
					c.expectEvents(sub, want[first:])
				}
			}
		}
		replay(relayed, streams)
		replay(proxied, streams)
		relay.Stop()

		brokertest.AddMember(c.Cluster, "y").Start()
		testkit.Must(t, parts.Of(c.a.Broker()).Cluster.SetDraining(brokertest.Bounded(t), "b", true))
		testkit.Eventually(t, "b is drained", func() bool { return brokertest.Holdings(t, c.a, "b") == "" })
		c.b.Stop()
		c.a.Stop()
		c.a.Start()
		c.lead(c.Node("y"))
		proxied = c.client()
		replay(proxied, streams[:2])
		_, err := proxied.Publish(brokertest.Bounded(t), brokertest.StreamOf("Durable"), messages[1])
		testkit.Must(t, err)
	})
}

func (c *hiddenCluster) expectEvents(sub *client.Subscription, events []client.Event) {
	c.t.Helper()
	for _, want := range events {
		got, err := sub.Next(brokertest.Bounded(c.t))
		testkit.Must(c.t, err)
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty(), cmpopts.IgnoreFields(got, "Skipped")); diff != "" {
			c.t.Fatalf("shard %d (-want +got):\n%s", sub.Shard(), diff)
		}
	}
	testkit.Must(c.t, sub.Close())
}
