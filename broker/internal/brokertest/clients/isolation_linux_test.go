package clients

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
)

// unreadConn stops reading, until the test ends, once stalled is set.
type unreadConn struct {
	net.Conn

	ctx     context.Context
	stalled *bool
}

func (c unreadConn) Read(p []byte) (int, error) {
	if *c.stalled {
		<-c.ctx.Done()
	}
	return c.Conn.Read(p)
}

// Stalled consumers are disconnected if they use all memory that a healthy consumer could have. The test needs real
// sockets, because the broker asks the kernel whether a client reads.
func TestKafkaConsumerDisplacesStalledOnes(t *testing.T) {
	t.Parallel()
	const recordBytes = 900 << 10 // more than half of each of the tenant's budgets, so that none admits a second record
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		controlErr := raw.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 64<<10) })
		return errors.Join(controlErr, err)
	}}
	for _, offset := range []int64{0, 1} { // of the large record; the consumers have read an earlier one promptly
		t.Run(fmt.Sprint("offset=", offset), func(t *testing.T) {
			t.Parallel()
			addr := testkit.FreeAddr(t)
			b := brokertest.StartDev(t, t.TempDir(), brokertest.WithMemory(isolationMemory), func(c *broker.Config) {
				c.Kafka, c.Streams.SegmentBytes = &broker.Kafka{Listen: addr, Plaintext: true}, 0
			})
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second) // ends before the write timeout
			var tasks sync.WaitGroup
			defer tasks.Wait()
			defer cancel()
			publisher, partition := b.Client(), kafkatest.Partition{Topic: brokertest.DevStream}
			publish := func(size int) {
				_, err := publisher.Publish(ctx, brokertest.StreamOf(brokertest.DevStream), client.Message{Payload: make([]byte, size)})
				testkit.Must(t, err)
			}
			for range offset {
				publish(1)
			}
			consumers, stalled := make([]kafkatest.Client, 5), make([]bool, 5)
			for i := range consumers {
				consumers[i] = kafkatest.Client{User: b.Dev.Tenant, Token: b.Dev.Token, Dial: func(context.Context) (net.Conn, error) {
					conn, err := dialer.DialContext(ctx, "tcp", addr)
					return unreadConn{conn, ctx, &stalled[i]}, err
				}}
				_, _, err := consumers[i].Fetch(ctx, partition, 0, 0)
				testkit.Must(t, err)
			}
			defer consumers[0].Close()
			publish(recordBytes)
			for i := 1; i < len(consumers); i++ {
				stalled[i] = true
				tasks.Go(func() { _, _, _ = consumers[i].Fetch(ctx, partition, offset, 0) }) // fails and closes when the test ends
			}
			testkit.Eventually(t, "a stalled response and the cached batch are charged", func() bool {
				return parts.Of(b.Broker).Env.Memory.Used(memory.Egress) >= (3-offset)*recordBytes-256<<10
			})
			for records := []kafkatest.Record(nil); len(records) == 0; {
				var err error
				if records, _, err = consumers[0].Fetch(ctx, partition, offset, 100*time.Millisecond); err != nil {
					t.Fatalf("fetch: got %v, want the record", err)
				}
			}
		})
	}
}
