package storage

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestHistoryGaugesGrowWithTheirStructures(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c := t.Context(), simcluster.Start(t, 1, simcluster.WithKafka)
		n := c.Members()[0]
		grows := func(structure string, cause func()) {
			series := "felix_history_bytes{" + structure + "}"
			if got := brokertest.Metric(t, n, series); got != 0 {
				t.Errorf("%s before its first entry: got %v, want 0", series, got)
			}
			cause()
			testkit.Eventually(t, series+" is positive", func() bool { return brokertest.Metric(t, n, series) > 0 })
		}
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("s")})
		grows("key_indexes", func() {
			cl := n.Client()
			for i := range 40 {
				_, err := cl.Publish(ctx, brokertest.StreamOf("s"), client.Message{Key: fmt.Append(nil, i), Payload: make([]byte, 16<<10)})
				testkit.Must(t, err)
			}
			// Other tests of this process can occupy all indexers, and only a query starts one.
			testkit.Eventually(t, "a query has built the index", func() bool {
				sub, err := cl.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Last(5), Keys: client.Keys("1")})
				testkit.Must(t, err)
				testkit.Must(t, sub.Close())
				return brokertest.Metric(t, n, "felix_history_bytes{key_indexes}") > 0
			})
		})
		grows("kafka_members", func() {
			kafka := &kafkatest.Client{User: simcluster.Tenant, Token: c.Token, Dial: func(ctx context.Context) (net.Conn, error) {
				return c.Net.Host(simcluster.ClientHost).DialContext(ctx, "tcp", n.Config.Kafka.Listen)
			}}
			defer kafka.Close()
			member := &kafkatest.Member{Client: kafka, Group: "g"}
			testkit.Retry(t, "the member joins", 100*time.Millisecond, func(ctx context.Context) error {
				_, err := member.Join(ctx, "s", 1, time.Minute)
				return err
			})
		})
		grows("deleted_incarnations", func() { testkit.Must(t, n.Admin().DeleteStream(ctx, brokertest.Named("s"))) })
	})
}
