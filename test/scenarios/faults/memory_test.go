package faults_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// Fifty slow subscribers that replay a log cost the broker one page each, not the whole log.
func TestReplaysHoldBoundedMemory(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const readers, size, page = 50, 16 << 10, 256 << 10
	records := scaled(4_096, 1_536) // 64 MiB
	p := startProcess(t, nil, func(c *broker.Config) { c.Streams.TailBytes = 1 << 20 })
	s := p.create("s")
	publish(t, publisher(t, p.dial(), s), 1, 0, records, size)
	before := p.heap()
	c := p.dial(window(16 << 10))
	var all []*reader
	for range readers {
		r := newReader(subscribe(t, c, s, client.SubscribeConfig{Start: client.Earliest()}))
		r.check = numbered(0)
		all = append(all, r)
	}
	var most int64
	for step := range uint64(8) {
		for _, r := range all {
			if err := r.until(bounded(t), 4*(step+1)); err != nil {
				t.Fatal(err)
			}
		}
		most = max(most, p.heap()-before)
	}
	t.Logf("%d readers of a log of %d MiB hold %d KiB", readers, records*size>>20, most>>10)
	if budget := int64(readers*page + 8<<20); most > budget {
		t.Errorf("the broker holds %d bytes for them, more than %d", most, budget)
	}
	// A subscriber that continues receives the rest.
	if err := all[0].until(bounded(t), records); err != nil {
		t.Fatal(err)
	}
}

// When a tenth of a stream's subscribers stall, the others lose nothing and the broker's heap grows by at most 64 MiB.
func TestStalledTenthCostsNoMemory(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	healthy := scaled(900, 90)
	const records, size, each = 400, 1 << 10, 100 // more than a window, a queue and a write can buffer
	resident := map[bool]float64{}
	for _, stalled := range []bool{false, true} {
		p := startProcess(t, nil, func(c *broker.Config) {
			c.Streams.TailBytes = 4 << 20
			c.Egress.SlowConsumerTimeout = admin.Duration(2 * testWait) // the stalled subscriptions last until the end
		})
		s := p.create("s", queue(16, 128<<10, "DropNew"))
		ctx := bounded(t)
		if stalled {
			c := p.dial(window(16<<10), func(c *client.Config) { c.MaxSubscriptionsPerConn = 1_000 })
			for range healthy / 9 {
				subscribe(t, c, s, client.SubscribeConfig{NoReconnect: true})
			}
		}
		var reading errgroup.Group
		for from := uint64(0); from < healthy; from += each {
			c := p.dial(window(64 << 10))
			for range min(each, healthy-from) {
				r := newReader(subscribe(t, c, s, client.SubscribeConfig{}))
				r.check = numbered(0)
				reading.Go(func() error { return r.until(ctx, records) })
			}
		}
		publish(t, publisher(t, p.dial(), s), 1, 0, records, size)
		if err := reading.Wait(); err != nil {
			t.Fatal(err)
		}
		if all := sum(p.metrics(), "felix_subscriptions"); stalled && all < float64(healthy+healthy/9) {
			t.Errorf("%v subscriptions, the stalled ones are not there: the test shows nothing", all)
		}
		p.heap() // collect garbage first
		resident[stalled] = p.metrics()["process_resident_memory_bytes"]
		p.stop()
	}
	t.Logf("resident: %.1f MiB without stalled readers, %.1f MiB with", resident[false]/(1<<20), resident[true]/(1<<20))
	if more := resident[true] - resident[false]; more > 64<<20 {
		t.Errorf("%d stalled readers cost %.1f MiB", healthy/9, more/(1<<20))
	}
}

// Connections that never authenticate, or that vanish without closing, leak neither goroutines nor memory.
//
// The test is not parallel, because it measures the goroutines and the heap of the whole test process.
func TestAbandonedConnectionsLeakNothing(t *testing.T) {
	testkit.Long(t)
	testkit.Simulate(t, func(t *testing.T) {
		attempts, atOnce := scaled(1_000, 150), 16
		n := startNode(t, func(c *broker.Config) {
			c.Limits.AuthTimeout = admin.Duration(4 * time.Second)
			c.Limits.IdleTimeout = admin.Duration(8 * time.Second)
		})
		s := n.create("s")
		publish(t, publisher(t, n.dial(), s), 1, 0, 100, 1<<10)
		heap, goroutines := liveHeap(), sum(n.metrics(), "go_goroutines")
		for _, authenticate := range []bool{false, true} {
			g, ctx := errgroup.WithContext(bounded(t))
			g.SetLimit(atOnce)
			for range attempts {
				g.Go(func() error { return n.abandonConnection(ctx, s, authenticate) })
			}
			testkit.Must(t, g.Wait())
		}
		// Some clients vanish before the broker completes their handshake.
		if accepted := sum(n.metrics(), "felix_connections_accepted_total"); accepted < float64(attempts) {
			t.Errorf("%v connections were accepted of %d", accepted, 2*attempts)
		}
		awaitAtMost := func(metric string, limit float64) {
			testkit.Retry(t, "the abandoned connections are released", time.Second, func(context.Context) error {
				if got := sum(n.metrics(), metric); got > limit {
					return fmt.Errorf("%s is %v, want at most %v", metric, got, limit)
				}
				return nil
			})
		}
		awaitAtMost("felix_connections", 1) // the publisher's connection
		awaitAtMost("go_goroutines", goroutines+2)
		// Goroutine descriptors and maps keep their peak size, about 3 KiB per connection.
		if grown := liveHeap() - heap; grown > int64(scaled(8<<20, 4<<20)) {
			t.Errorf("the heap has grown by %d bytes", grown)
		}
	})
}

// liveHeap returns the size of the test process's reachable objects.
func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // sync.Pool keeps its contents for one more collection
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// abandonConnection connects over QUIC, optionally subscribes, and drops its socket.
func (n *node) abandonConnection(ctx context.Context, s client.Stream, subscribes bool) error {
	socket, err := n.net.Host(simcluster.ClientHost).ListenPacket(":0")
	if err != nil {
		return err
	}
	tr := &quic.Transport{Conn: socket}
	defer tr.Close()
	defer socket.Close() // before the transport can send CONNECTION_CLOSE
	conn, err := tr.Dial(ctx, n.Broker().Addr(), &tls.Config{InsecureSkipVerify: true}, &quic.Config{MaxIncomingUniStreams: 10})
	if err != nil {
		return err
	}
	k, err := conn.OpenStreamSync(ctx)
	if err != nil {
		return err
	}
	var b []byte
	if subscribes {
		flags := wire.BaseFlags
		b = wire.AppendMessage(b, &wire.Auth{TenantID: tenant, Token: n.client.Token, ClientFlags: &flags})
		b = wire.AppendMessage(b, &wire.Subscribe{
			TenantID: tenant, Namespace: s.Namespace, Stream: s.Name, Start: &wire.Start{Kind: wire.StartEarliest},
		})
	} else {
		b = wire.AppendHeader(b, 0, wire.PreauthMaxPayload) // a header without its payload
	}
	if _, err := k.Write(b); err != nil {
		return err
	}
	if subscribes {
		_, err = conn.AcceptUniStream(ctx)
	}
	return err
}
