package consume

import (
	"context"
	"fmt"
	"path"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

var (
	jobs     = client.Stream{Namespace: "default", Name: "jobs"}
	jobsName = admin.Name{Tenant: simcluster.Tenant, Namespace: jobs.Namespace, Stream: jobs.Name}
)

type handler = func(context.Context, client.Delivery) error

// env is a standalone broker with the stream jobs and a handle to its group "g".
type env struct {
	*testing.T
	cluster   *simcluster.Cluster
	node      *simcluster.Node
	client    *client.Client
	group     *client.Group
	shards    uint32
	finalized bool
}

// simulate runs a test against a broker that applies group policies or, if it is not finalized, does not.
func simulate(t *testing.T, finalized bool, shards uint32, test func(*env)) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		e := &env{T: t, cluster: simcluster.New(t, 1), shards: shards, finalized: finalized}
		e.node = e.cluster.AddStandalone("a")
		if !finalized {
			testkit.Must(t, e.node.Disk().MkdirAll(simcluster.DataDir, 0o750))
			testkit.Must(t, vfs.WriteFileAtomic(e.node.Disk(), path.Join(simcluster.DataDir, "unfinalized"), nil, 0o640))
		}
		_, _, err := e.node.Start().Broker().Admin().CreateStream(t.Context(), admin.StreamSpec{Name: jobsName, Shards: shards}, "")
		testkit.Must(t, err)
		e.client = e.node.Client()
		e.group = e.client.Group(jobs, "g")
		test(e)
	})
}

// withAndWithoutPolicies runs a test against both kinds of broker.
func withAndWithoutPolicies(t *testing.T, shards uint32, test func(*env)) {
	t.Parallel()
	t.Run("finalized", func(t *testing.T) { simulate(t, true, shards, test) })
	t.Run("unfinalized", func(t *testing.T) { simulate(t, false, shards, test) })
}

// publish appends n records to a shard.
func (e *env) publish(shard uint32, n int) {
	e.Helper()
	shards, err := e.client.Shards(e.Context(), jobs)
	testkit.Must(e, err)
	var key []byte
	for i := 0; key == nil || wire.ShardOf(key, true, shards.Count, shards.Routing) != shard; i++ {
		key = fmt.Append(nil, i)
	}
	e.publishEach(n, func(i int) client.Message { return client.Message{Key: key, Payload: fmt.Append(nil, i)} })
}

func (e *env) publishEach(n int, message func(i int) client.Message) {
	e.Helper()
	p, err := e.client.NewPublisher(jobs, client.PublisherConfig{})
	testkit.Must(e, err)
	for i := range n {
		_, err := p.Publish(e.Context(), message(i))
		testkit.Must(e, err)
	}
	testkit.Must(e, p.Flush(e.Context()))
}

// start runs a worker on its own connection. The returned function stops the worker and waits for it.
func (e *env) start(cfg client.ConsumeConfig, handle handler) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	c, ended := e.node.Client(), make(chan error, 1)
	go func() { ended <- c.Consume(ctx, jobs, "g", cfg, handle) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			e.Errorf("Consume: %v", err)
		}
	})
	e.Cleanup(stop)
	return stop
}

// total sums the group's progress over all shards.
func (e *env) total() (sum client.GroupInfo) {
	e.Helper()
	for shard := range e.shards {
		info, err := e.group.Describe(e.Context(), shard)
		testkit.Must(e, err)
		sum.Lag += info.Lag
		sum.InFlight += info.InFlight
		sum.DeadLetters += info.DeadLetters
		sum.Lost += info.Lost
	}
	return sum
}

// awaitDrained waits until the group has finished all records, and checks the number of dead letters.
func (e *env) awaitDrained(within time.Duration, deadLetters uint64) {
	e.Helper()
	for end := time.Now().Add(within); e.total().Lag > 0; time.Sleep(within / 50) {
		if time.Now().After(end) {
			e.Fatalf("after %v: %+v", within, e.total())
		}
	}
	if got := e.total().DeadLetters; got != deadLetters {
		e.Errorf("%d dead letters, want %d", got, deadLetters)
	}
}

func (e *env) deadLetters(shard uint32) (letters []client.DeadLetter) {
	e.Helper()
	for l, err := range e.group.ReadDeadLetters(e.Context(), shard, client.DeadLetterOptions{}) {
		testkit.Must(e, err)
		letters = append(letters, l)
	}
	return letters
}

func succeed(context.Context, client.Delivery) error { return nil }
