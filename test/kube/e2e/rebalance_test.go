//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	felixv1 "felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// The cluster grows from three to five brokers while a Durable and a Quorum stream are in use. The new brokers take
// their share of the traffic, and no record is lost, duplicated or reordered.
func TestNewBrokersTakeLoad(t *testing.T) {
	long(t)
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	b := shared(t)
	durable, quorum := b.loadNewStream(t, "spread-durable", felixv1.DurabilityDurable), b.loadNewStream(t, "spread-quorum", felixv1.DurabilityQuorum)
	before := b.podIDs(t)
	t.Cleanup(func() {
		b.scale(t, 3)
		b.settled(t, 3, 8*time.Minute)
	})
	quorum.during(t, "3 -> 5, Quorum", func() {
		durable.during(t, "3 -> 5, Durable", func() {
			b.scale(t, 5)
			b.settled(t, 5, 6*time.Minute)
			b.awaitEvenTraffic(t, 5)
			b.requireNoRestarts(t, before)
		})
	})
}

// loadNewStream creates a stream and starts a load with enough keys to reach most of its shards.
func (b *broker) loadNewStream(t *testing.T, name string, durability felixv1.Durability) *load {
	t.Helper()
	stream := b.streamObject(name, durability)
	stream.Spec.Shards, stream.Spec.DeletionPolicy = 16, felixv1.StreamDelete // later tests share the brokers
	if err := kube.apply(suiteCtx, stream); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = kube.Delete(context.WithoutCancel(suiteCtx), stream) })
	eventually(t, time.Minute, "stream "+name+" is ready", func(ctx context.Context) error { return b.streamReady(ctx, name) })
	target := *b
	target.stream = name
	return target.startLoad(t, func(p *corev1.Pod) {
		p.Spec.Containers[0].Args = append(p.Spec.Containers[0].Args, "--publishers", "48", "--rate", "4", "--size", "512")
	})
}

// awaitEvenTraffic waits for two consecutive periods in which the busiest broker has at most 1.3 times the mean traffic.
// It reads the brokers' byte counters, which are independent of the estimates that placement uses.
func (b *broker) awaitEvenTraffic(t *testing.T, brokers int) {
	t.Helper()
	const period, maxRatio = 20 * time.Second, 1.3
	began, last, even := time.Now(), b.loadCounters(t, brokers), 0
	for ratio := 0.0; even < 2; {
		if time.Since(began) > 5*time.Minute {
			t.Fatalf("the busiest broker has %.2f times the mean traffic, want at most %.1f\n%s", ratio, maxRatio, b.felix(t, []string{"rebalance", "--status"}))
		}
		select {
		case <-time.After(period):
		case <-suiteCtx.Done():
			t.Fatal(suiteCtx.Err())
		}
		now := b.loadCounters(t, brokers)
		var total, most float64
		rates := map[string]int{}
		for node, l := range now {
			was := last[node]
			rate := float64(l.IngressBytes+l.EgressBytes-was.IngressBytes-was.EgressBytes) / l.At.Sub(was.At).Seconds()
			total, most, rates[node] = total+rate, max(most, rate), int(rate)
		}
		last, ratio = now, most*float64(brokers)/total
		t.Logf("bytes per second: %v; ratio %.2f", rates, ratio)
		if ratio <= maxRatio { // false for NaN, when there is no traffic
			even++
		} else {
			even = 0
		}
		if even == 2 {
			measured("3 -> 5 under load", fmt.Sprintf("busiest broker at %.2f times the mean after %s", ratio, time.Since(began).Round(time.Second)))
		}
	}
}

// loadCounters returns the load counters of all brokers by node ID.
func (b *broker) loadCounters(t *testing.T, brokers int) map[string]admin.Load {
	t.Helper()
	counters := map[string]admin.Load{}
	for _, m := range b.clusterNow(t).Brokers {
		if m.Facts != nil && m.Facts.Load != nil {
			counters[m.Node] = *m.Facts.Load
		}
	}
	if len(counters) != brokers {
		t.Fatalf("%d of %d brokers report their load", len(counters), brokers)
	}
	return counters
}
