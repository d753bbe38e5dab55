//go:build compat

package compat

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
	"felix.dev/felix/test/release/release"
)

// TestRollingUpgrade replaces three brokers one at a time. The same released publishers and subscribers run
// throughout, and every record must arrive once and in order. Fixtures are verified and extended after each broker.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	forEachMixedRelease(t, func(t *testing.T, released *build) {
		d := newCluster(t, released, 3)
		d.startAll(t, released)
		quorum := startLoad(t, d)
		state := createFixtures(t, d, released, "Durable", "Quorum")
		state.write(t, d, released)

		for i, b := range d.brokers {
			d.awaitHealthy(t)
			stop(t, syscall.SIGTERM, b)
			quorum.awaitProgress(t) // in the second round the majority is one broker of each build
			d.start(t, b, current)
			d.awaitHealthy(t)
			d.awaitUpgraded(t, i+1)
			quorum.awaitProgress(t)

			// A catalog change, and shards owned by both builds, used by the clients of both.
			stream := "created-after-" + b.name
			d.felix(t, current, "stream", "create", stream, "--shards", "3")
			d.publish(t, current, stream, 0, 100)
			d.publish(t, released, stream, 100, 200)
			d.read(t, current, stream, 200)
			state.verify(t, d, current)
			state.write(t, d, released)
		}

		quorum.finish(t, d)
		d.verifyReplicas(t)
		for _, b := range d.brokers {
			d.read(t, released, "created-after-"+b.name, 200)
		}
	})
}

// verifyReplicas waits until all replicas can be compared, because each compacts its log on its own schedule. A difference
// fails the test immediately.
func (d *deployment) verifyReplicas(t *testing.T) {
	t.Helper()
	testkit.Retry(t, "all replicas can be compared", time.Second, func(context.Context) error {
		p := d.cli.Start(t, current.felix, "cluster", "verify")
		err := p.Wait(t)
		if err != nil {
			t.Logf("cluster verify:\n%s", p.Stdout())
			if !strings.Contains(p.Stderr(), "could not be compared") {
				t.Fatalf("cluster verify: got %v, want consistent replicas", err)
			}
		}
		return err
	})
}

// awaitUpgraded waits until the cluster status shows that want brokers run the current build.
func (d *deployment) awaitUpgraded(t *testing.T, want int) {
	t.Helper()
	testkit.Retry(t, "brokers report their versions", pollInterval, func(ctx context.Context) error {
		status, err := d.status(ctx, d.brokers[0])
		if err != nil {
			return err
		}
		got := 0
		for _, b := range status.Brokers {
			if b.Version != release.Version {
				got++
			}
		}
		if got != want {
			return fmt.Errorf("%d brokers are upgraded, want %d", got, want)
		}
		return nil
	})
}

// load is a released publisher and subscriber on one stream.
type load struct {
	stream                string
	input                 recordSource
	publisher, subscriber *proc.Process
	consumer              *proc.Process // member of a consumer group; nil if the release has no groups
}

func startLoad(t *testing.T, d *deployment) *load {
	t.Helper()
	l := &load{stream: "orders"}
	d.felix(t, d.released, "stream", "create", l.stream, "--shards", "3", "--durability", "Quorum")
	cli := d.cli
	l.subscriber = cli.Start(t, d.released.felix, "sub", l.stream, "--from", "earliest", "--json")
	if !d.released.recordsOnly {
		l.consumer = cli.Start(t, d.released.felix, "sub", l.stream, "--group", "workers", "--json")
	}
	cli.Stdin = &l.input
	l.publisher = cli.Start(t, d.released.felix, pubArgs(l.stream)...)
	l.awaitProgress(t)
	return l
}

// awaitProgress waits until records published after the call have been delivered.
func (l *load) awaitProgress(t *testing.T) {
	t.Helper()
	l.awaitDelivered(t, int(l.input.count.Load())+100, l.publisher, l.subscriber)
}

func (l *load) awaitDelivered(t *testing.T, want int, running ...*proc.Process) {
	t.Helper()
	testkit.Retry(t, "the subscriber receives records", pollInterval, func(context.Context) error {
		for _, p := range running {
			p.RequireRunning(t)
		}
		if got := strings.Count(l.subscriber.Stdout(), "\n"); got < want {
			return fmt.Errorf("received %d of %d", got, want)
		}
		return nil
	})
}

// finish stops publishing and compares the records published, delivered and stored.
func (l *load) finish(t *testing.T, d *deployment) {
	t.Helper()
	l.input.closed.Store(true)
	output(t, l.publisher) // exits with 0 only if every record was acknowledged
	count := int(l.input.count.Load())
	l.awaitDelivered(t, count, l.subscriber)
	l.subscriber.Signal(t, syscall.SIGTERM)
	delivered := checkRecords(t, l.stream, output(t, l.subscriber), count)
	checkOffsetsKept(t, l.stream, delivered, d.read(t, current, l.stream, count))
	if l.consumer != nil {
		l.finishConsumer(t, delivered)
	}
	t.Logf("%d records published, delivered and stored", count)
}

// finishConsumer waits until the consumer group has received every record. A group can receive a record twice.
func (l *load) finishConsumer(t *testing.T, want []record) {
	t.Helper()
	testkit.Retry(t, "the consumer group receives every record", pollInterval, func(context.Context) error {
		l.consumer.RequireRunning(t)
		printed := l.consumer.Stdout()
		consumed := map[record]bool{}
		for _, r := range decodeLines[record](t, printed[:strings.LastIndexByte(printed, '\n')+1]) {
			consumed[r] = true
		}
		for _, r := range want {
			if !consumed[r] {
				return fmt.Errorf("missing %+v", r)
			}
		}
		return nil
	})
	l.consumer.Signal(t, syscall.SIGTERM)
	output(t, l.consumer)
}

// recordSource yields numbered input lines, at most 500 a second, until closed is set.
type recordSource struct {
	count   atomic.Int64
	closed  atomic.Bool
	pending strings.Reader
}

func (s *recordSource) Read(p []byte) (int, error) {
	if s.pending.Len() == 0 {
		if s.closed.Load() {
			return 0, io.EOF
		}
		if s.count.Load()%10 == 0 { // a commit for every line would take most of the CPU time of this test
			time.Sleep(20 * time.Millisecond)
		}
		s.pending.Reset(inputLine(int(s.count.Add(1)) - 1))
	}
	return s.pending.Read(p)
}
