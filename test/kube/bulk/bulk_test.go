//go:build controllers

package bulk

import (
	"context"
	"flag"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

var streamCount = flag.Int("streams", 2000, "number of FelixStreams in BenchmarkCluster")

const (
	// Targets: the traffic for each stream, and the time until another namespace's new stream is Ready.
	maxBytesPerStream = 40_000
	maxTimeToReady    = 5 * time.Second

	// writers is the number of concurrent requests that apply the streams, so that they outpace the operator.
	writers = 16
	// statusInterval is the interval at which the FelixBroker controller polls the cluster's status.
	statusInterval = 5 * time.Second
)

func BenchmarkCluster(b *testing.B) {
	newTestEnv(b, startCluster(b)).measureAll(b, *streamCount, v1alpha1.DurabilityQuorum)
}

// bulkRun is the state of one benchmark.
type bulkRun struct {
	*testEnv

	b          *testing.B
	durability v1alpha1.Durability
	streams    []*v1alpha1.FelixStream
	others     int // streams created in otherTeam
}

// measureAll creates, changes and deletes the streams of busyTeam.
func (e *testEnv) measureAll(b *testing.B, count int, durability v1alpha1.Durability) {
	b.Helper()
	run := &bulkRun{testEnv: e, b: b, durability: durability}
	for n := range count {
		run.streams = append(run.streams, newStream(busyTeam, n, durability))
	}
	var polling sync.WaitGroup
	polling.Go(func() { e.pollStatus(b.Context()) })
	b.Cleanup(polling.Wait)

	run.measure("create", func(s *v1alpha1.FelixStream) error { return e.client.Create(b.Context(), s) })
	patch := client.RawPatch(types.MergePatchType, []byte(`{"spec":{"retention":{"maxAge":"36h"}}}`))
	run.measure("change", func(s *v1alpha1.FelixStream) error { return e.client.Patch(b.Context(), s, patch) })
	run.wantChanged(count)
	run.measure("delete", func(s *v1alpha1.FelixStream) error { return e.client.Delete(b.Context(), s) })
	run.wantChanged(0)
	b.ReportMetric(0, "ns/op")
}

// pollStatus adds the traffic of the FelixBroker controller, which cannot run without pods.
func (e *testEnv) pollStatus(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(statusInterval):
			_, _ = e.brokers.ClusterStatus(ctx)
		}
	}
}

// measure applies an operation to every stream, and waits for the operator. After each quarter of the streams has been
// applied, it times a new stream of otherTeam.
func (r *bulkRun) measure(operation string, apply func(*v1alpha1.FelixStream) error) {
	r.b.Helper()
	began, trafficBefore := time.Now(), r.traffic.Load()
	quarters := make(chan struct{}, len(r.streams))
	var applying sync.WaitGroup
	for first := range writers {
		applying.Go(func() {
			for n := first; n < len(r.streams); n += writers {
				if err := apply(r.streams[n]); err != nil {
					r.b.Errorf("%s %s: %v", operation, r.streams[n].Name, err)
				}
				if (n+1)%max(1, len(r.streams)/4) == 0 {
					quarters <- struct{}{}
				}
			}
		})
	}
	defer applying.Wait()
	var slowest time.Duration
	for range min(4, len(r.streams)) {
		<-quarters
		slowest = max(slowest, r.timeOtherStream())
	}
	applying.Wait()
	for _, s := range r.streams {
		r.await(s, operation == "delete")
	}

	perStream := (r.traffic.Load() - trafficBefore) / int64(len(r.streams))
	r.b.ReportMetric(float64(perStream)/1000, operation+"-kB/stream")
	r.b.ReportMetric(time.Since(began).Seconds(), operation+"-s")
	r.b.ReportMetric(slowest.Seconds(), operation+"-other-ready-s")
	if perStream >= maxBytesPerStream || slowest > maxTimeToReady {
		r.b.Errorf("%s %d streams: got %d bytes each and another stream after %s, want under %d and at most %s",
			operation, len(r.streams), perStream, slowest, maxBytesPerStream, maxTimeToReady)
	}
}

func (r *bulkRun) timeOtherStream() time.Duration {
	r.b.Helper()
	r.others++
	began, s := time.Now(), newStream(otherTeam, r.others, r.durability)
	testkit.Must(r.b, r.client.Create(r.b.Context(), s))
	stored := time.Since(began)
	testkit.Retry(r.b, "the watch delivers "+s.Name, 20*time.Millisecond, func(ctx context.Context) error {
		return r.cached.Get(ctx, client.ObjectKeyFromObject(s), &v1alpha1.FelixStream{})
	})
	watched := time.Since(began)
	r.await(s, false)
	ready := time.Since(began)
	if ready > time.Second {
		created, err := r.brokers.Stream(r.b.Context(), admin.Name{Tenant: otherTeam, Namespace: "default", Stream: s.Name})
		testkit.Must(r.b, err)
		r.b.Logf("%s: stored by the API server after %s, delivered to the operator after %s, created on the brokers after %s, Ready after %s",
			s.Name, stored, watched, created.CreatedAt.Sub(began), ready)
	}
	return ready
}

// wantChanged checks the number of busyTeam's streams that have the changed retention on the brokers.
func (r *bulkRun) wantChanged(want int) {
	r.b.Helper()
	streams, err := r.brokers.Streams(r.b.Context(), busyTeam, "")
	testkit.Must(r.b, err)
	got := 0
	for i := range streams {
		if time.Duration(streams[i].Spec.Retention.MaxAge) == 36*time.Hour {
			got++
		}
	}
	if got != want {
		r.b.Errorf("streams with the changed maxAge on the brokers: got %d, want %d", got, want)
	}
}
