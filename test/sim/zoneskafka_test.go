package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestKafkaConsumerReadsInItsZone(t *testing.T) {
	testkit.Long(t)
	for _, fault := range []string{"isolated", "hung reads", "killed"} {
		t.Run(fault, func(t *testing.T) { testKafkaFollower(t, fault) })
	}
}

func testKafkaFollower(t *testing.T, fault string) {
	const records, size = 4, 64 << 10
	simulateZones(t, func(z *zoned) {
		host, r, ctx := "near-"+z.follower.Name, &zoneReader{}, z.load.readers.ctx
		c, err := kgo.NewClient(
			kgo.SeedBrokers(z.other.Config.Kafka.Listen), kgo.Dialer(z.c.Net.Host(host).DialContext), kgo.Rack(z.follower.Config.Cluster.Zone),
			kgo.SASL(plain.Auth{User: simcluster.Tenant, Pass: z.c.Token}.AsMechanism()), kgo.ConsumeTopics("s"),
		)
		testkit.Must(z.t, err)
		z.load.readers.Go(func() {
			defer c.Close()
			for ctx.Err() == nil {
				c.PollFetches(ctx).EachRecord(func(got *kgo.Record) {
					if n := r.received.Add(1); string(got.Value) != fmt.Sprintf("%*d", size, n) {
						z.t.Errorf("next record: got offset %d, want record %d", got.Offset, n)
					}
				})
			}
		})
		expectFrom := func(n *simcluster.Node) {
			before := z.c.Net.Bytes(n.Name, host)
			z.publish(records, size)
			z.awaitRecords(r, 15*time.Second)
			if got := z.c.Net.Bytes(n.Name, host) - before; got < records*size {
				z.t.Errorf("bytes fetched from %s: got %d, want at least %d", n.Name, got, records*size)
			}
		}
		expectFrom(z.follower)
		if got := z.metric(z.follower, "felix_follower_reads_started_total"); got != "1" {
			z.t.Errorf("readers admitted by the follower: got %s, want 1", got)
		}
		switch fault {
		case "hung reads":
			z.follower.Disk().SetReadLatency(6 * time.Second)
			z.publish(records, size)
			z.awaitRecords(r, 5*time.Second)
			z.follower.Disk().Heal()
			time.Sleep(6 * time.Second) // the abandoned read returns
			return
		case "killed":
			z.follower.Kill()
			z.load.client = z.leader.Client()
			z.publish(records, size)
			z.awaitRecords(r, time.Minute)
			return
		}
		z.c.Net.Cut(z.follower.Name, z.leader.Name)
		z.c.Net.Cut(z.follower.Name, z.other.Name)
		z.publish(records, size)
		z.awaitRecords(r, 15*time.Second)
		z.c.Net.HealAll()
		z.settle()
		z.publish(20, size)          // a proxying broker passes a consumer to the leader after firstDetourBytes
		time.Sleep(15 * time.Second) // the leader selects a follower when a fetch begins
		expectFrom(z.follower)
	}, simcluster.WithKafka, func(c *broker.Config) { c.Kafka.Advertise, c.Kafka.FollowerFetching = c.Kafka.Listen, true })
}
