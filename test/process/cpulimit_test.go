//go:build chaos

package process

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/cgroup"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/workload"
)

const (
	// throttledVariable is the duration of the load. The benchmark needs permission to create cgroups, so it runs only if
	// the variable is set.
	throttledVariable = "FELIX_THROTTLED_FOR"
	// millicoresVariable is each broker's CPU limit in thousandths of a core. It defaults to 100.
	millicoresVariable = "FELIX_MILLICORES"

	throttledStreams     = 24
	throttledRecordBytes = 1 << 10
	throttledInflight    = 256 // records of each stream
)

// throttledEvents are the log messages that show why a leader changed.
var throttledEvents = []string{
	"heartbeat timeout reached", "stepping down", "is stuck on this broker;", "peer broker is unreachable", "transferring leadership",
}

// This benchmark saturates three brokers that have default settings and a CPU limit. It reports elections, throughput
// and failed publishes, and fails only if a broker exits or an acknowledged record is lost.
func TestClusterUnderCPULimit(t *testing.T) {
	if os.Getenv(throttledVariable) == "" {
		t.Skip("run 'make suite NAME=throttled', which creates cgroups")
	}
	duration, err := time.ParseDuration(os.Getenv(throttledVariable))
	testkit.Must(t, err)
	millicores, err := strconv.Atoi(cmp.Or(os.Getenv(millicoresVariable), "100"))
	testkit.Must(t, err)

	c, configs := prepare(t, 3, func(cfg *broker.Config) { cfg.Streams, cfg.Cluster.Groups = broker.StreamDefaults{}, 0 })
	var cgroups []cgroup.Group
	for _, cfg := range configs {
		g := newCPUCgroup(t)
		c.Members, cgroups = append(c.Members, newMember(c, cfg, g.Launcher()...)), append(cgroups, g)
	}
	limit := func(millicores int) {
		for _, g := range cgroups {
			testkit.Must(t, g.LimitCPU(millicores))
		}
	}
	c.StartAll()
	c.UntilInSync()
	streams := make([]*saturatedStream, throttledStreams)
	for i := range streams {
		s := &saturatedStream{name: "s" + strconv.Itoa(i), acknowledged: map[uint64]int{}, failed: map[string]int{}}
		c.Create(s.name, "Quorum")
		s.client, streams[i] = c.Dial(c.Members[i%len(c.Members)], patient), s
	}
	c.UntilSettled()
	termsBefore, eventsBefore := sumOfTerms(c), countEvents(c)

	limit(millicores)
	ctx, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	var running sync.WaitGroup
	for _, s := range streams {
		running.Go(func() { s.publish(ctx, t) })
	}
	<-ctx.Done()
	limit(0)
	running.Wait()
	c.UntilInSync()

	acknowledged, failed, failures := 0, 0, map[string]int{}
	for _, s := range streams {
		acknowledged += len(s.acknowledged)
		for cause, n := range s.failed {
			failed += n
			failures[cause] += n
		}
	}
	t.Logf("%d millicores for %v: %d elections, %d acknowledged records (%.0f/s), %d failed publishes",
		millicores, duration, sumOfTerms(c)-termsBefore, acknowledged, float64(acknowledged)/duration.Seconds(), failed)
	for i, n := range countEvents(c) {
		t.Logf("%7d logged %q", n-eventsBefore[i], throttledEvents[i])
	}
	for _, cause := range slices.Sorted(maps.Keys(failures)) {
		t.Logf("%7d failed: %s", failures[cause], cause)
	}
	for _, s := range streams {
		s.verify(c)
	}
}

// sumOfTerms returns the sum of all Raft groups' terms, which every election increases.
func sumOfTerms(c *chaoskit.Cluster) (sum uint64) {
	status, err := c.Status()
	testkit.Must(c.T, err)
	for _, g := range status.Groups {
		sum += g.Term
	}
	return sum
}

// countEvents returns how often the brokers have logged each of throttledEvents.
func countEvents(c *chaoskit.Cluster) []int {
	counts := make([]int, len(throttledEvents))
	for _, m := range c.Members {
		for i, event := range throttledEvents {
			counts[i] += processOf(m).countLogged(event)
		}
	}
	return counts
}

// saturatedStream is a stream whose publisher always has throttledInflight records in flight, and does not retry.
type saturatedStream struct {
	name         string
	client       *client.Client
	acknowledged map[uint64]int // record ids by offset
	failed       map[string]int // number of records by cause
}

// publish publishes until ctx ends, and then waits for the outcomes.
func (s *saturatedStream) publish(ctx context.Context, t *testing.T) {
	p, err := s.client.NewPublisher(workload.Stream(s.name), client.PublisherConfig{})
	if err != nil {
		t.Errorf("%s: create a publisher: %v", s.name, err)
		return
	}
	var inflight []*client.Pending
	for id := 0; ctx.Err() == nil || len(inflight) > 0; {
		if ctx.Err() == nil && len(inflight) < throttledInflight {
			pending, err := p.Publish(t.Context(), client.Message{Payload: filled(id+len(inflight), throttledRecordBytes)})
			if err != nil {
				t.Errorf("%s: publish: %v", s.name, err)
				return
			}
			inflight = append(inflight, pending)
			continue
		}
		receipt, err := inflight[0].Wait(t.Context())
		if other, used := s.acknowledged[receipt.Offset]; err != nil {
			s.failed[failureCause(err)]++
			pauseFor(ctx, time.Millisecond)
		} else if used {
			t.Errorf("%s: records %d and %d were both acknowledged at offset %d", s.name, other, id, receipt.Offset)
		} else {
			s.acknowledged[receipt.Offset] = id
		}
		id, inflight = id+1, inflight[1:]
	}
}

func failureCause(err error) string {
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code != 0 {
		return e.Code.String() + " " + e.Reason
	}
	return "timeout or lost connection"
}

// verify reads every acknowledged record.
func (s *saturatedStream) verify(c *chaoskit.Cluster) {
	ctx, cancel := context.WithTimeout(c.T.Context(), chaoskit.WaitTimeout)
	defer cancel()
	sub, err := c.Attach(ctx, s.client, s.name, client.SubscribeConfig{Start: client.Earliest()})
	testkit.Must(c.T, err)
	for len(s.acknowledged) > 0 {
		e, err := sub.Next(ctx)
		if err != nil {
			c.T.Fatalf("%s: %d acknowledged records are missing: %v", s.name, len(s.acknowledged), err)
		}
		if id, ok := s.acknowledged[e.Offset]; ok && !bytes.Equal(e.Payload, filled(id, throttledRecordBytes)) {
			c.T.Errorf("%s: offset %d has %.16q, want record %d", s.name, e.Offset, e.Payload, id)
		}
		delete(s.acknowledged, e.Offset)
	}
	testkit.Must(c.T, sub.Close())
}
