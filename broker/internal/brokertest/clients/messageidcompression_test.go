package clients

import (
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func paddedPayload(i int) string { return fmt.Sprintf("%1000d", i) }

// publishPadded publishes the first n records with message IDs to the stream s.
func publishPadded(t *testing.T, c *client.Client, n int) {
	t.Helper()
	p, err := c.NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{Idempotent: true, MaxBatchRecords: 7})
	testkit.Must(t, err)
	for i := range n {
		_, err := p.Publish(t.Context(), client.Message{ID: fmt.Sprint(i), Key: fmt.Append(nil, i), Payload: []byte(paddedPayload(i))})
		testkit.Must(t, err)
	}
	testkit.Must(t, p.Close(t.Context()))
}

// wantPaddedCompressed checks that the stream s begins with n distinct records, and is much smaller than they are.
func wantPaddedCompressed(t *testing.T, node *simcluster.Node, n int) {
	t.Helper()
	sub, err := node.Client().Subscribe(t.Context(), brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
	testkit.Must(t, err)
	defer sub.Close()
	for i := range n {
		if e, err := sub.Next(brokertest.Bounded(t)); err != nil || string(e.Payload) != paddedPayload(i) {
			t.Fatalf("read record %d: got %q and %v, want its number", i, e.Payload, err)
		}
	}
	st, err := node.Admin().Stream(t.Context(), brokertest.Named("s"))
	testkit.Must(t, err)
	if got, limit := st.Shards[0].LogBytes, int64(n*len(paddedPayload(0))/4); got == 0 || got > limit {
		t.Errorf("size of the log with %d records: got %d, want 1 to %d", n, got, limit)
	}
}

func TestBatchesWithMessageIDsAreCompressed(t *testing.T) {
	for _, durability := range []string{"Durable", "Quorum"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := simcluster.Start(t, 1)
				n := c.Members()[0]
				_, _, err := n.Admin().CreateStream(t.Context(), admin.StreamSpec{Name: brokertest.Named("s"), Durability: durability}, "")
				testkit.Must(t, err)
				_, err = n.Admin().UpdateStream(t.Context(), brokertest.Named("s"), admin.StreamChange{StorageCompression: new("zstd")})
				testkit.Must(t, err)
				time.Sleep(time.Second) // the shard applies the setting in the background
				for i, stop := range []func(){n.PowerOff, n.Kill, n.PowerOff} {
					count := 20 * (i + 1) // repeats the earlier records, so that one batch has both kinds
					publishPadded(t, n.Client(), count)
					wantPaddedCompressed(t, n, count)
					stop()
					n.Start()
					c.AwaitInSync()
					wantPaddedCompressed(t, n, count)
				}
			})
		})
	}
}
