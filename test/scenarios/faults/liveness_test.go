package faults_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// linkFixture has standalone brokers, each with a stream, and a publisher to the first whose link has no faults.
type linkFixture struct {
	*simcluster.Cluster
	t         *testing.T
	transport client.Transport
	publisher *client.Client
	published uint64
}

var linkStream = client.Stream{Namespace: "default", Name: "s"}

func newLinkFixture(t *testing.T, transport client.Transport, brokers int, rtt time.Duration) *linkFixture {
	t.Helper()
	f := &linkFixture{Cluster: simcluster.New(t, testkit.Seed(t)), t: t, transport: transport}
	f.Net.EnableRetransmissionBackoff()
	for i := range brokers {
		n := f.AddStandalone(fmt.Sprint("n", i+1)).Start()
		_, _, err := n.Admin().CreateStream(t.Context(), admin.StreamSpec{
			Name: admin.Name{Tenant: simcluster.Tenant, Namespace: linkStream.Namespace, Stream: linkStream.Name},
		}, "")
		testkit.Must(t, err)
		f.Net.Delay(simcluster.ClientHost, n.Name, rtt/2, 0)
		f.Net.Delay(n.Name, simcluster.ClientHost, rtt/2, 0)
	}
	f.publisher = f.dialFrom("publisher", func(c *client.Config) { c.Addrs, c.Transport = c.Addrs[:1], client.TransportTCP })
	return f
}

func (f *linkFixture) dialFrom(host string, change ...func(*client.Config)) *client.Client {
	f.t.Helper()
	base := func(c *client.Config) { c.Network, c.Transport = f.Net.Host(host), f.transport }
	return f.Dial(f.Nodes(), append([]func(*client.Config){base}, change...)...)
}

func (f *linkFixture) publish(size int) {
	f.t.Helper()
	_, err := f.publisher.Publish(f.t.Context(), linkStream, client.Message{Payload: make([]byte, size)})
	testkit.Must(f.t, err)
	f.published++
}

// follower reads a subscription in the background, and fails the test on a gap or duplicate.
type follower struct {
	next atomic.Uint64
	lost atomic.Pointer[error] // the last interruption
}

func (f *linkFixture) follow(c *client.Client) *follower {
	f.t.Helper()
	r := &follower{}
	sub, err := c.Subscribe(f.t.Context(), linkStream, client.SubscribeConfig{Start: client.Earliest(), OnLost: func(err error) { r.lost.Store(&err) }})
	testkit.Must(f.t, err)
	done := make(chan struct{})
	f.t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for {
			e, err := sub.Next(f.t.Context())
			if errors.Is(err, context.Canceled) {
				return
			}
			if want := r.next.Add(1) - 1; err != nil || e.Offset != want {
				f.t.Errorf("got offset %d and error %v, want offset %d", e.Offset, err, want)
				return
			}
		}
	}()
	return r
}

// await fails the test unless r has read all records within limit.
func (f *linkFixture) await(r *follower, limit time.Duration) {
	f.t.Helper()
	for begin := time.Now(); r.next.Load() != f.published; time.Sleep(50 * time.Millisecond) {
		if time.Since(begin) > limit {
			f.t.Fatalf("read %d of %d records within %v", r.next.Load(), f.published, limit)
		}
	}
}

func simulateEachTransport(t *testing.T, name string, test func(*testing.T, client.Transport)) {
	for _, transport := range []client.Transport{client.TransportQUIC, client.TransportTCP} {
		t.Run(name+string(transport), func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) { test(t, transport) })
		})
	}
}

func TestSubscriberRecoversFromNetworkChange(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*linkFixture){
		"dead flow/":      func(f *linkFixture) { f.Net.DropFlows(simcluster.ClientHost, "n1") },
		"address change/": func(f *linkFixture) { f.Net.ChangeAddress(simcluster.ClientHost) },
	} {
		simulateEachTransport(t, name, func(t *testing.T, transport client.Transport) {
			f := newLinkFixture(t, transport, 1, 100*time.Millisecond)
			c := f.dialFrom(simcluster.ClientHost)
			r := f.follow(c)
			for range 3 {
				f.publish(100)
				f.await(r, time.Second)
				change(f)
				f.publish(100)
				f.await(r, 6*time.Second)
			}
			if sockets, conns := f.Net.Sockets(simcluster.ClientHost), len(c.Connections()); sockets > 1 || conns != 1 {
				t.Errorf("%d UDP sockets for %d connections", sockets, conns)
			}
		})
	}
}

func TestConnectionSurvivesShortOutage(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, brokers := range []int{1, 2} {
		simulateEachTransport(t, fmt.Sprint(brokers, " brokers/"), func(t *testing.T, transport client.Transport) {
			f := newLinkFixture(t, transport, brokers, 100*time.Millisecond)
			r := f.follow(f.dialFrom(simcluster.ClientHost))
			for _, recordsInOutage := range []int{0, 3} {
				for phase := time.Duration(0); phase < 3*time.Second; phase += 170 * time.Millisecond {
					f.publish(100)
					time.Sleep(phase)
					f.Net.Isolate(simcluster.ClientHost)
					for range recordsInOutage {
						f.publish(1000)
					}
					time.Sleep(3 * time.Second)
					f.Net.Rejoin(simcluster.ClientHost)
					time.Sleep(5 * time.Second)
					if err := r.lost.Load(); err != nil {
						t.Fatalf("outage %v after a record, with %d records: %v", phase, recordsInOutage, *err)
					}
					f.await(r, 0)
				}
			}
		})
	}
}

func TestSilentConnectionEnds(t *testing.T) {
	t.Parallel()
	simulateEachTransport(t, "", func(t *testing.T, transport client.Transport) {
		f := newLinkFixture(t, transport, 2, 0)
		cutFromOne, cutFromAll := f.follow(f.dialFrom("one")), f.follow(f.dialFrom("all"))
		time.Sleep(10 * time.Second)
		f.Net.Cut("one", "n1")
		f.Net.Isolate("all")
		time.Sleep(2500 * time.Millisecond)
		if cutFromOne.lost.Load() == nil || cutFromAll.lost.Load() != nil {
			t.Error("only the client that reaches another broker should have given up")
		}
		time.Sleep(3600 * time.Millisecond)
		list, err := f.Node("n1").Admin().Subscriptions(t.Context(), admin.SubscriptionQuery{})
		testkit.Must(t, err)
		if transport == client.TransportQUIC && list.Total > 0 {
			t.Errorf("the broker still has %d subscriptions of unreachable clients", list.Total)
		}
		time.Sleep(2500 * time.Millisecond)
		if err := cutFromAll.lost.Load(); err == nil || !errors.As(*err, new(*quic.IdleTimeoutError)) {
			t.Error("the isolated client has not reported an idle timeout")
		}
	})
}

func TestProbeIntervalFollowsConnectionCount(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		f := newLinkFixture(t, client.TransportQUIC, 1, 0)
		overTCP := func(c *client.Config) { c.Transport = client.TransportTCP }
		device := func(c *client.Config) { c.Device = true }
		f.dialFrom("quic")
		f.dialFrom("tcp", overTCP)
		f.dialFrom("device over quic", device)
		f.dialFrom("device over tcp", device, overTCP)
		f.dialFrom("explicit", func(c *client.Config) { c.KeepAlive = client.DefaultKeepAlive })
		_, err := f.dialFrom("relay").Describe(t.Context(), linkStream, nil)
		testkit.Must(t, err)
		// expect counts the packets of 26 s, which are 20 of the shortest intervals.
		expect := func(when string, adaptive int) {
			t.Helper()
			time.Sleep(3 * time.Second)
			want := map[string]int{"quic": adaptive, "tcp": adaptive, "device over quic": 1, "device over tcp": 1, "explicit": 20, "relay": 20}
			before := map[string]int{}
			for host := range want {
				before[host] = f.Net.Writes(host)
			}
			time.Sleep(26 * time.Second)
			for host, n := range want {
				if got := f.Net.Writes(host) - before[host]; got < n-1 || got > n*5/4+1 {
					t.Errorf("%s: client %q sent %d packets, want about %d", when, host, got, n)
				}
			}
		}
		var crowd []*client.Client
		for range 130 {
			crowd = append(crowd, f.dialFrom("crowd", device, overTCP))
		}
		expect("with many connections", 10)
		for _, c := range crowd {
			testkit.Must(t, c.Close())
		}
		expect("with few connections", 20)
	})
}

func TestBrokerWithOnlyTCPClientsAnnouncesIntervals(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		f := newLinkFixture(t, client.TransportTCP, 1, 0)
		c := f.dialFrom("client")
		probes := func() int {
			time.Sleep(time.Minute)
			before := f.Net.Writes("client")
			time.Sleep(130 * time.Second)
			return f.Net.Writes("client") - before
		}
		var crowd []*client.Client
		for range 135 {
			crowd = append(crowd, f.dialFrom("crowd", func(c *client.Config) { c.Device = true }))
		}
		crowded := probes()
		for _, c := range crowd {
			testkit.Must(t, c.Close())
		}
		if alone := probes(); crowded > 80 || alone < 95 {
			t.Errorf("the client sent %d packets among many connections and %d afterwards, want about 60 and 100", crowded, alone)
		}
		testkit.Must(t, c.Close())
	})
}

func TestTCPSubscriberWithLongIntervalSendsFewHeartbeats(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		f := newLinkFixture(t, client.TransportTCP, 1, 0)
		r := f.follow(f.dialFrom("device", func(c *client.Config) { c.Device = true }))
		receive := func(records int) {
			for range records {
				time.Sleep(5 * time.Second)
				f.publish(10)
			}
			f.await(r, time.Second)
		}
		receive(10)
		before := f.Net.Writes("device")
		if receive(120); f.Net.Writes("device")-before > 20 || r.lost.Load() != nil {
			t.Errorf("the subscriber sent %d packets in 10 minutes, want a heartbeat every 78 s and not every 10 s; interrupted: %t", f.Net.Writes("device")-before, r.lost.Load() != nil)
		}
		f.Net.Isolate("device")
		time.Sleep(157 * time.Second)
		list, err := f.Node("n1").Admin().Subscriptions(t.Context(), admin.SubscriptionQuery{})
		if testkit.Must(t, err); list.Total > 0 {
			t.Error("the broker still has the subscription of an unreachable client")
		}
	})
}

func TestWindowGrowsOnLongLink(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	simulateEachTransport(t, "", func(t *testing.T, transport client.Transport) {
		const rtt, windows = 100 * time.Millisecond, 20
		f := newLinkFixture(t, transport, 1, rtt)
		f.Net.SetTCPWindow(16 << 20)
		for range windows * 8 {
			f.publish(client.DefaultStreamWindow / 8)
		}
		// A fixed window delivers its size once per round trip at best.
		f.await(f.follow(f.dialFrom(simcluster.ClientHost)), windows*rtt*3/4)
	})
}
