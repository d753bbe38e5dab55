package faults_test

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const (
	redialCrowd  = 20
	redialSpread = 10 * time.Second
)

// newCrowdedBroker returns a fixture whose broker assigns redialSpread to redialCrowd subscribers.
func newCrowdedBroker(t *testing.T, transport client.Transport) (*linkFixture, *simcluster.Node) {
	t.Helper()
	return newBrokerWithSpread(t, transport, redialSpread)
}

func newBrokerWithSpread(t *testing.T, transport client.Transport, spread time.Duration) (*linkFixture, *simcluster.Node) {
	t.Helper()
	f := &linkFixture{Cluster: simcluster.New(t, testkit.Seed(t)), t: t, transport: transport}
	n := f.AddStandalone("n1", func(c *broker.Config) { c.Tuning.RedialCost = spread / redialCrowd }).Start()
	_, _, err := n.Admin().CreateStream(t.Context(), admin.StreamSpec{
		Name: admin.Name{Tenant: simcluster.Tenant, Namespace: linkStream.Namespace, Stream: linkStream.Name},
	}, "")
	testkit.Must(t, err)
	return f, n
}

// resumeTimes subscribes a crowd, makes the change, and returns the sorted times that the subscribers then needed to
// receive a record. Their read calls are much shorter than the spread.
func (f *linkFixture) resumeTimes(cfg client.SubscribeConfig, change func()) (took []time.Duration) {
	t := f.t
	var readers sync.WaitGroup
	received := make([]time.Time, redialCrowd)
	for i := range received {
		sub, err := f.dialFrom(simcluster.ClientHost).Subscribe(t.Context(), linkStream, cfg)
		testkit.Must(t, err)
		readers.Go(func() {
			for {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				e, err := sub.Next(ctx)
				expired := ctx.Err() != nil
				cancel()
				if err != nil && expired {
					continue
				}
				if received[i] = time.Now(); err != nil || e.Offset != 0 {
					t.Errorf("got offset %d and error %v, want offset 0", e.Offset, err)
				}
				return
			}
		})
	}
	change()
	begin := time.Now()
	f.publisher = f.dialFrom("publisher")
	f.publish(1)
	readers.Wait()
	for _, at := range received {
		took = append(took, at.Sub(begin))
	}
	slices.Sort(took)
	return took
}

func TestSubscribersSpreadTheirRedials(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, stop := range map[string]func(*simcluster.Node){
		"restart/":     (*simcluster.Node).Stop,
		"long outage/": func(n *simcluster.Node) { n.Stop(); time.Sleep(redialSpread * 3 / 2) },
		"crash/":       func(n *simcluster.Node) { time.Sleep(2 * time.Second); n.Kill() },
	} {
		simulateEachTransport(t, name, func(t *testing.T, transport client.Transport) {
			f, n := newCrowdedBroker(t, transport)
			took := f.resumeTimes(client.SubscribeConfig{ResumeTimeout: time.Minute}, func() {
				stop(n)
				n.Start()
			})
			// A QUIC client can notice a crash only at its next probe, and retransmits a pending dial with backoff.
			if first, last := took[0], took[redialCrowd-1]; last-first < redialSpread/3 || last > redialSpread*3/2 {
				t.Errorf("subscribers resumed after %v, want them spread over %v", took, redialSpread)
			}
		})
	}
}

func TestRedialSpreadYieldsToResumeTimeout(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	simulateEachTransport(t, "", func(t *testing.T, transport client.Transport) {
		f, n := newCrowdedBroker(t, transport)
		const timeout = redialSpread / 2
		took := f.resumeTimes(client.SubscribeConfig{ResumeTimeout: timeout}, func() {
			n.Stop()
			n.Start()
		})
		if last := took[redialCrowd-1]; last > timeout {
			t.Errorf("the last subscriber resumed after %v", last)
		}
	})
}

func TestNetworkChangeIgnoresRedialSpread(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	simulateEachTransport(t, "", func(t *testing.T, transport client.Transport) {
		f, _ := newCrowdedBroker(t, transport)
		took := f.resumeTimes(client.SubscribeConfig{}, func() {
			time.Sleep(2 * time.Second)
			f.Net.DropFlows(simcluster.ClientHost, "n1")
		})
		if first, last := took[0], took[redialCrowd-1]; last-first > redialSpread/3 {
			t.Errorf("subscribers resumed after %v, want no spread", took)
		}
	})
}

func TestShardFollowersSpreadTheirRedials(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	simulateEachTransport(t, "", func(t *testing.T, transport client.Transport) {
		f, n := newCrowdedBroker(t, transport)
		ctx, cancel := context.WithCancel(t.Context())
		var followers sync.WaitGroup
		defer followers.Wait()
		defer cancel()
		var resumed atomic.Int64
		cfg := client.SubscribeConfig{OnResumed: func(client.Resumed) { resumed.Add(1) }}
		for range redialCrowd {
			c := f.dialFrom(simcluster.ClientHost)
			sub, err := c.Subscribe(ctx, linkStream, cfg)
			testkit.Must(t, err)
			followers.Go(func() { _, _ = sub.Next(ctx) })
			followers.Go(func() {
				for added, err := range c.FollowShards(ctx, linkStream, 1, func(uint32) client.SubscribeConfig { return cfg }) {
					if ctx.Err() == nil {
						t.Errorf("FollowShards yielded %v, %v for an unchanged stream", added, err)
					}
				}
			})
		}
		time.Sleep(time.Second)
		n.Stop()
		n.Start()
		time.Sleep(2 * time.Second)
		if got := resumed.Load(); got > redialCrowd*3/4 {
			t.Errorf("%d of %d clients reconnected in a fifth of the spread", got, redialCrowd)
		}
		time.Sleep(redialSpread)
		if got := resumed.Load(); got != redialCrowd {
			t.Errorf("%d of %d clients reconnected within the spread", got, redialCrowd)
		}
	})
}

func TestSubscribersResumeOnThePublishersConnection(t *testing.T) {
	t.Parallel()
	simulateEachTransport(t, "", func(t *testing.T, transport client.Transport) {
		f, n := newCrowdedBroker(t, transport)
		clients, followers := make([]*client.Client, redialCrowd), make([]*follower, redialCrowd)
		for i := range clients {
			clients[i] = f.dialFrom(simcluster.ClientHost)
			followers[i] = f.follow(clients[i])
		}
		n.Stop()
		n.Start()
		time.Sleep(time.Second)
		for _, f.publisher = range clients {
			f.publish(1)
		}
		begin := time.Now()
		for _, r := range followers {
			f.await(r, redialSpread/4-time.Since(begin))
		}
	})
}

func TestRedialSpreadExtendsTheDefaultResumeTimeout(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	simulateEachTransport(t, "", func(t *testing.T, transport client.Transport) {
		f, n := newBrokerWithSpread(t, transport, time.Minute)
		took := f.resumeTimes(client.SubscribeConfig{}, func() {
			n.Stop()
			n.Start()
		})
		if last := took[redialCrowd-1]; last < client.DefaultResumeTimeout {
			t.Errorf("subscribers resumed after %v, want them spread over a minute", took)
		}
	})
}

func TestConsumersSpreadTheirRedials(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, stop := range map[string]func(*simcluster.Node){
		"crash/":       (*simcluster.Node).Kill,
		"long outage/": func(n *simcluster.Node) { n.Stop(); time.Sleep(redialSpread * 3 / 2) },
	} {
		simulateEachTransport(t, name, func(t *testing.T, transport client.Transport) {
			f, n := newCrowdedBroker(t, transport)
			var consumers sync.WaitGroup
			received := make([]time.Time, redialCrowd)
			for i := range received {
				c := f.dialFrom(simcluster.ClientHost)
				consumers.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), 6*redialSpread)
					defer cancel()
					err := c.Consume(ctx, linkStream, "g"+strconv.Itoa(i), client.ConsumeConfig{}, func(context.Context, client.Delivery) error {
						received[i] = time.Now()
						cancel()
						return nil
					})
					if received[i].IsZero() {
						t.Errorf("Consume returned %v, want a record first", err)
					}
				})
			}
			time.Sleep(3 * time.Second)
			stop(n)
			n.Start()
			begin := time.Now()
			f.publisher = f.dialFrom("publisher")
			f.publish(1)
			consumers.Wait()
			slices.SortFunc(received, time.Time.Compare)
			if first, last := received[0].Sub(begin), received[redialCrowd-1].Sub(begin); last-first < redialSpread/3 || last > redialSpread*3/2 {
				t.Errorf("consumers resumed after %v to %v, want them spread over %v", first, last, redialSpread)
			}
		})
	}
}
