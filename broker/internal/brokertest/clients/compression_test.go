package clients

import (
	"fmt"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// checkCompression applies each setting under a running subscriber of the broker at.
func checkCompression(t *testing.T, core, at *simcluster.Node, settings ...string) {
	ctx := brokertest.Bounded(t)
	c, s := at.Client(), brokertest.StreamOf("s")
	sub, err := c.Subscribe(ctx, s, client.SubscribeConfig{})
	testkit.Must(t, err)
	defer sub.Close()
	pub, err := c.NewPublisher(s, client.PublisherConfig{Idempotent: true})
	testkit.Must(t, err)
	const records, sent = "felix_egress_records_total", "felix_egress_bytes_total"
	n := 0.0
	for _, setting := range settings {
		_, err := core.Broker().Admin().UpdateStream(ctx, brokertest.Named("s"), admin.StreamChange{Compression: &setting})
		testkit.Must(t, err)
		testkit.Eventually(t, "compression "+setting, func() bool {
			n++
			payload, before := strings.Repeat(fmt.Sprint("record ", n), 500), brokertest.Metric(t, at, sent)
			_, err := pub.Publish(ctx, client.Message{Payload: []byte(payload)})
			testkit.Must(t, err)
			if e, err := sub.Next(ctx); err != nil || string(e.Payload) != payload {
				t.Fatalf("record %v: got %.40q, %v", n, e.Payload, err)
			}
			testkit.Eventually(t, "the delivery to be counted", func() bool { return brokertest.Metric(t, at, records) == n })
			return (int(brokertest.Metric(t, at, sent)-before) < len(payload)) == (setting == "zstd")
		})
	}
}

func TestCompressionOfAQuorumStream(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t)
		c.create("s", "Quorum", 1)
		c.lead(c.a)
		checkCompression(t, c.a, c.a, "zstd", "none", "zstd")
	})
}

func TestCompressionThroughARelay(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		_, err := core.Broker().Admin().UpdateStream(ctx, brokertest.Named("s"), admin.StreamChange{Compression: new("zstd")})
		testkit.Must(t, err)
		checkCompression(t, core, c.AddRelay("relay", []*simcluster.Node{core}).Start(), "zstd")
	})
}
