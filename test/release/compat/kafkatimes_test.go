//go:build compat

package compat

import (
	"context"
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
	"felix.dev/felix/internal/testkit/kafkatest"
)

// TestKafkaSearchByTimeAcrossAnUpgrade verifies that a relay can search a released broker, and that the producer times
// which that broker stored count after its upgrade.
func TestKafkaSearchByTimeAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	released, kafkaAddr, partition := releases[2], testkit.FreeAddr(t), kafkatest.Partition{Topic: "orders"}
	d := newStandalone(t, released)
	d.startAll(t, released)
	d.felix(t, released, "stream", "create", "orders")
	(&fieldtest.Producer{Stream: "orders"}).Extend(t, d.dial(t))
	relay, _ := d.newRelay(t, d.client.Addrs[0], object{"listen": kafkaAddr, "plaintext": true})
	d.startRelay(t, relay, current)
	c := &kafkatest.Client{User: d.client.Tenant, Token: d.token, Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", kafkaAddr)
	}}
	t.Cleanup(c.Close)
	var batch kmsg.RecordBatch
	testkit.Retry(t, "the relay serves records", pollInterval, func(ctx context.Context) error {
		p, err := c.FetchRaw(ctx, partition, 0, time.Second)
		if err != nil {
			return err
		}
		return batch.ReadFrom(p.RecordBatches)
	})
	search := func(want int64) {
		t.Helper()
		var got int64
		testkit.Retry(t, fmt.Sprint("the search for offset ", want, " completes"), pollInterval, func(ctx context.Context) (err error) {
			got, err = c.ListOffset(ctx, partition, batch.FirstTimestamp+1)
			return err
		})
		if got != want {
			t.Errorf("search after the first record's producer time: got offset %d, want %d", got, want)
		}
	}
	search(0)
	stop(t, syscall.SIGTERM, d.brokers...)
	d.startAll(t, current)
	search(2)
}
