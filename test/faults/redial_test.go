package faults_test

import (
	"context"
	"slices"
	"sync"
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
	f := &linkFixture{Cluster: simcluster.New(t, testkit.Seed(t)), t: t, transport: transport}
	n := f.AddStandalone("n1", func(c *broker.Config) { c.Tuning.RedialCost = redialSpread / redialCrowd }).Start()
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
