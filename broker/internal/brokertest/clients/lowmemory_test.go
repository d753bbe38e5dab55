package clients

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

func TestGroupDeliversRecordAboveTheRequestBudget(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.NewCluster(t).AddStandalone("core", brokertest.WithMemory(64<<20)).Start()
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"})
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("idle"), Durability: "Durable"})
		c := n.Client()
		_, err := c.Publish(t.Context(), brokertest.StreamOf("s"), client.Message{Payload: make([]byte, 3<<20)})
		testkit.Must(t, err)
		var idle sync.WaitGroup
		defer idle.Wait()
		idle.Go(func() {
			_, _ = c.Group(brokertest.StreamOf("idle"), "g").Poll(t.Context(), 0, client.PollOptions{Wait: 20 * time.Second})
		})
		time.Sleep(time.Second)
		if deliveries, err := c.Group(brokertest.StreamOf("s"), "g").Poll(t.Context(), 0, client.PollOptions{}); len(deliveries) != 1 {
			t.Errorf("%d deliveries: %v", len(deliveries), err)
		}
	})
}

func TestFullBrokerIsReportedThroughRelayAndStatus(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, a, _, z := brokertest.StartOneGroup(t, brokertest.LowMemory)
		brokertest.CreateStream(t, a, brokertest.CacheSpec("c", "Quorum", 1))
		brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum"})
		relayed := c.AddRelay("relay", c.Members()).Start().Client()
		brokertest.FillCache(t, relayed.Cache("default", "c"), "z")
		testkit.Eventually(t, "only z is reported as full", func() bool {
			return !slices.ContainsFunc(brokertest.SteeredStatus(t, a).Brokers, func(b admin.ClusterBroker) bool {
				return b.Usage == nil || b.Usage.MemoryFull != (b.Node == "z")
			})
		})

		parts.Of(z.Broker()).Env.Memory.Charge(memory.State, 2<<20) // leaves no free byte
		time.Sleep(5 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		var reported error
		cfg := client.ConsumeConfig{OnError: func(err error) { reported = err }}
		testkit.Must(t, relayed.Consume(ctx, brokertest.StreamOf("s"), "g", cfg, func(context.Context, client.Delivery) error { return nil }))
		brokertest.ExpectReason(t, reported, stream.ReasonMemoryFull)
	})
}

// largeKeyHistory returns a broker whose stream s has grown from one shard to the given count. Each shard has perShard
// records of the key "k", which are numbered from 0 and padded to size.
func largeKeyHistory(t *testing.T, shards uint32, perShard, size int, change ...func(*broker.Config)) *httpSite {
	t.Helper()
	s := newHTTPSite(t, append(change, brokertest.WithHTTP)...)
	s.create("Durable", 1)
	_, err := s.core.Admin().UpdateStream(t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: &shards})
	testkit.Must(t, err)
	c := s.core.Client()
	for i := range int(shards) * perShard {
		fieldtest.Produce(t, c, brokertest.StreamOf("s"), uint32(i/perShard), "k", fmt.Sprintf("%-*d", size, i))
	}
	return s
}

func openKeyHistory(socket *wstest.Client, key string, credit int) *ssetest.Reader {
	return ssetest.NewReader(socket.Start(wstest.Request{Op: "GET", Path: brokertest.SocketStream + "events?from=earliest&key=" + key, Credit: credit}))
}

// wantKeyHistory reads the records that are numbered from 0 to n-1.
func wantKeyHistory(t *testing.T, events *ssetest.Reader, n int) {
	for next := 0; next < n; {
		switch e, err := events.Next(); {
		case err == nil && e.Type == "start":
		case err == nil && e.Type == "" && strings.TrimSpace(e.Data) == fmt.Sprint(next):
			next++
		default:
			t.Errorf("got event %q with %.200s and error %v, want record %d", e.Type, e.Data, err, next)
			return
		}
	}
}

// The last responses wait for longer than the slow consumer timeout. A small history does not wait for them.
func TestMergedHistoriesTakeTurnsOnASlowConnection(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := largeKeyHistory(t, 4, 40, 16<<10)
		fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), 0, "small", "0")
		s.c.Net.SetTCPWindow(64 << 10)
		slow := (&slowLink{bytesPerSecond: 256 << 10}).openSocket(s)
		var readers sync.WaitGroup
		defer readers.Wait()
		for range 10 {
			events := openKeyHistory(slow, "k", 1<<30)
			readers.Go(func() { wantKeyHistory(t, events, 4*40) })
		}
		time.Sleep(time.Second)
		began := time.Now()
		if wantKeyHistory(t, openKeyHistory(slow, "small", 1<<30), 1); time.Since(began) > 20*time.Second {
			t.Errorf("a history of one small record took %v", time.Since(began))
		}
	})
}

func TestStalledMergedHistoriesGiveUpTheirTurn(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := largeKeyHistory(t, 4, 20, 16<<10)
		socket := brokertest.DialWebSocket(t, s.c, s.at, brokertest.HTTPTransport(t, s.c).DialContext)
		for range 6 {
			openKeyHistory(socket, "k", 32<<10)
		}
		time.Sleep(time.Second)
		began := time.Now()
		if wantKeyHistory(t, openKeyHistory(socket, "k", 1<<30), 4*20); time.Since(began) < time.Second {
			t.Error("the stalled responses did not fill the connection's limit")
		}
	})
}

func TestMergedHistoriesStayWithinTheirConnectionsLimit(t *testing.T) {
	testkit.Long(t)
	for name, tt := range map[string]struct {
		shards                    uint32
		perShard, size, responses int
	}{
		"many responses": {shards: 4, perShard: 20, size: 16 << 10, responses: 12},
		"large records":  {shards: 16, perShard: 1, size: 512 << 10, responses: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				s := largeKeyHistory(t, tt.shards, tt.perShard, tt.size)
				records := int(tt.shards) * tt.perShard
				budget, link := parts.Of(s.core.Broker()).Env.Memory, &slowLink{bytesPerSecond: 16 << 10}
				s.c.Net.SetTCPWindow(64 << 10)
				slow := link.openSocket(s)
				var readers sync.WaitGroup
				for range tt.responses {
					events := openKeyHistory(slow, "k", 1<<30)
					readers.Go(func() { wantKeyHistory(t, events, records) })
				}
				time.Sleep(2 * time.Second)
				// The egress total also has the buffers of blocked writes, whose number depends on the order of the responses.
				const connectionLimit, writeBuffers = 4 << 20, 1 << 20
				if used := budget.Used(memory.Egress); used > connectionLimit+writeBuffers {
					t.Errorf("egress memory of one connection: got %d bytes, want at most %d", used, connectionLimit+writeBuffers)
				}
				wantKeyHistory(t, openKeyHistory(brokertest.DialWebSocket(t, s.c, s.at, brokertest.HTTPTransport(t, s.c).DialContext), "k", 1<<30), records)
				link.lifted.Store(true)
				readers.Wait()
				testkit.Eventually(t, "the memory is released", func() bool { return budget.Used(memory.Egress) < 512<<10 })
			})
		})
	}
}

func TestMergedHistoryOverHTTPStaysWithinTheMemoryBudget(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const size = 512 << 10
		s := largeKeyHistory(t, 16, 1, size, brokertest.WithMemory(64<<20))
		c, n, budget := s.c, s.core, parts.Of(s.core.Broker()).Env.Memory
		var stalled []io.Closer
		for budget.Refusals(memory.Egress) == 0 && len(stalled) < 50 {
			stalled = append(stalled, httpGet(t, c, n, "events?key=k&from=earliest").Body) //nolint:bodyclose // closed below
			time.Sleep(100 * time.Millisecond)
		}
		if budget.Refusals(memory.Egress) == 0 {
			t.Errorf("%d stalled responses were all served with %d reserved bytes", len(stalled), budget.Used(memory.Egress))
		}
		for _, body := range stalled {
			testkit.Must(t, body.Close())
		}
		testkit.Eventually(t, "the memory is released", func() bool { return budget.Used(memory.Egress) < size })
	})
}
