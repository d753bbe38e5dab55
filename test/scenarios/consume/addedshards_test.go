package consume

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const movingKeys, recordsPerCount = 24, 3

// growWhilePublishing publishes the next records of each key under each shard count. A payload is a key and a number.
func (e *env) growWhilePublishing(counts ...uint32) (total int) {
	for round, count := range counts {
		_, err := e.node.Broker().Admin().UpdateStream(e.Context(), jobsName, admin.StreamChange{Shards: &count})
		testkit.Must(e, err)
		time.Sleep(2 * time.Second)
		e.shards, total = count, total+movingKeys*recordsPerCount
		e.publishEach(movingKeys*recordsPerCount, func(i int) client.Message {
			key := fmt.Sprint("k", i%movingKeys)
			return client.Message{Key: []byte(key), Payload: fmt.Append(nil, key, " ", round*recordsPerCount+i/movingKeys)}
		})
		time.Sleep(time.Second)
	}
	return total
}

// keyOrder checks that the records of each key arrive once and in order.
type keyOrder struct {
	mu    sync.Mutex
	next  map[string]int
	total int
}

func (o *keyOrder) add(t testing.TB, payload []byte) {
	var key string
	var n int
	_, err := fmt.Sscan(string(payload), &key, &n)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.next == nil {
		o.next = map[string]int{}
	}
	if err != nil || n != o.next[key] {
		t.Errorf("got %q, want number %d: %v", payload, o.next[key], err)
	}
	o.next[key], o.total = n+1, o.total+1
}

func (e *env) consumeInOrder(total int) {
	var order keyOrder
	stop := e.start(client.ConsumeConfig{Concurrency: 4}, func(_ context.Context, d client.Delivery) error {
		time.Sleep(50 * time.Millisecond)
		order.add(e, d.Payload)
		return nil
	})
	e.awaitDrained(time.Minute, 0)
	if stop(); order.total != total {
		e.Errorf("handled %d of %d records", order.total, total)
	}
}

func TestOrderedGroupKeepsKeyOrderAcrossSeveralAdditions(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, before := range map[string]*admin.GroupConfig{"existing": {Ordered: new(true)}, "updated": {}, "created": nil} {
		t.Run(name, func(t *testing.T) {
			simulate(t, true, 1, func(e *env) {
				if before != nil {
					_, err := e.node.Admin().ApplyGroup(e.Context(), jobsName, "g", *before)
					testkit.Must(e, err)
				}
				total := e.growWhilePublishing(1, 2, 3, 5)
				_, err := e.node.Admin().ApplyGroup(e.Context(), jobsName, "g", admin.GroupConfig{Ordered: new(true)})
				testkit.Must(e, err)
				e.consumeInOrder(total)
				if before != nil {
					return
				}
				time.Sleep(wire.AdditionMargin)
				for shard := range e.shards {
					_, err := e.group.Seek(e.Context(), shard, client.Earliest())
					testkit.Must(e, err)
				}
				e.consumeInOrder(total)
			})
		})
	}
}

func TestKeyThatReturnsToAShardKeepsItsOrderWhenTheClockSteps(t *testing.T) {
	testkit.Raced(t)
	simulate(t, true, 1, func(e *env) {
		_, err := e.node.Admin().ApplyGroup(e.Context(), jobsName, "g", admin.GroupConfig{Ordered: new(true)})
		testkit.Must(e, err)
		const key = "b/10" // on shards 0, 1, 0 and 1
		for n := range uint32(4) {
			e.shards = n + 1
			e.node.StepClock(5 * time.Second) // the addition gets a later time than the record that follows it
			_, err := e.node.Admin().UpdateStream(e.Context(), jobsName, admin.StreamChange{Shards: &e.shards})
			testkit.Must(e, err)
			e.node.StepClock(-5 * time.Second)
			time.Sleep(2 * time.Second)
			e.publishEach(1, func(int) client.Message {
				return client.Message{Key: []byte(key), Payload: fmt.Append(nil, key, " ", n)}
			})
		}
		e.consumeInOrder(4)
	})
}

// restoreFirstShard replaces the stream with a copy of shard 0 that has no shard history, like a restore to a time
// before the first addition.
func (e *env) restoreFirstShard() {
	ctx, a := e.Context(), e.node.Admin()
	st, err := a.Stream(ctx, jobsName)
	testkit.Must(e, err)
	shard := admin.ShardRef{Name: jobsName, Incarnation: st.Incarnation}
	log, err := a.ReadLog(ctx, shard, 0)
	testkit.Must(e, err)
	state, err := a.ReadState(ctx, shard, "")
	testkit.Must(e, err)
	testkit.Must(e, a.DeleteStream(ctx, jobsName))
	st, err = a.BeginRestore(ctx, admin.RestoreRequest{Spec: admin.StreamSpec{Name: jobsName}, Source: "backup", FirstOffsets: []uint64{0}, HighestOffset: log.NextOffset})
	testkit.Must(e, err)
	shard.Incarnation = st.Incarnation
	_, err = a.ImportLog(ctx, shard, log.Records)
	testkit.Must(e, err)
	_, err = a.ImportState(ctx, shard, state.Entries)
	testkit.Must(e, err)
	_, err = a.FinishRestore(ctx, jobsName, admin.FinishRestoreRequest{Incarnation: st.Incarnation, NextOffsets: []uint64{log.NextOffset}})
	testkit.Must(e, err)
	e.client = e.node.Client()
	e.group = e.client.Group(jobs, "g")
}

func TestRestoreRestartsTheHandover(t *testing.T) {
	testkit.Raced(t)
	simulate(t, true, 1, func(e *env) {
		_, err := e.node.Admin().ApplyGroup(e.Context(), jobsName, "g", admin.GroupConfig{Ordered: new(true)})
		testkit.Must(e, err)
		e.consumeInOrder(e.growWhilePublishing(1, 2))
		e.restoreFirstShard() // its group is drained for an addition that the stream no longer has
		e.consumeInOrder(e.growWhilePublishing(1, 2))
	})
}

func TestConcurrentAdditionsRecordTheTailsOfAllShards(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		cluster := simcluster.Start(t, 3)
		a, b := cluster.Members()[0].Admin(), cluster.Members()[1].Admin()
		_, _, err := a.CreateStream(t.Context(), admin.StreamSpec{Name: jobsName, Durability: "Quorum"}, "")
		testkit.Must(t, err)
		cluster.AwaitInSync()
		receipt, err := cluster.Dial(cluster.Members()).Publish(t.Context(), jobs, client.Message{Payload: []byte("x")})
		testkit.Must(t, err)
		var lower sync.WaitGroup // its request fails if it comes second
		lower.Go(func() { _, _ = a.UpdateStream(t.Context(), jobsName, admin.StreamChange{Shards: new(uint32(2))}) })
		st, err := b.UpdateStream(t.Context(), jobsName, admin.StreamChange{Shards: new(uint32(3))})
		if lower.Wait(); err != nil || st.ShardHistory.Latest() != 3 {
			t.Fatalf("got %+v, %v", st.ShardHistory, err)
		}
		for _, added := range st.ShardHistory {
			if len(added.Tails) != int(added.From) || added.Tail(0) != receipt.Offset+1 {
				t.Errorf("got %+v after offset %d", added, receipt.Offset)
			}
		}
	})
}

func TestConsumeOutlastsALaggingCatalog(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		cluster := simcluster.Start(t, 3)
		a, b, lagging := cluster.Members()[0], cluster.Members()[1], cluster.Members()[2]
		_, _, err := a.Admin().CreateStream(t.Context(), admin.StreamSpec{Name: jobsName, Durability: "Quorum"}, "")
		testkit.Must(t, err)
		cluster.AwaitInSync()
		cluster.Net.Cut(lagging.Name, a.Name)
		cluster.Net.Cut(lagging.Name, b.Name)
		testkit.Retry(t, "a shard is added", time.Second, func(ctx context.Context) error {
			_, err := a.Admin().UpdateStream(ctx, jobsName, admin.StreamChange{Shards: new(uint32(2))})
			return err
		})
		var ready, unknown, resumed atomic.Int32
		ctx, cancel := context.WithCancel(t.Context())
		c, ended := cluster.Dial([]*simcluster.Node{a, lagging}), make(chan error, 1)
		go func() {
			ended <- c.Consume(ctx, jobs, "g", client.ConsumeConfig{
				OnReady: func(uint32) { ready.Add(1) },
				OnError: func(err error) {
					if e, ok := errors.AsType[*client.Error](err); ok && e.Reason == wire.ReasonUnknownShard {
						t.Errorf("poll at the lagging broker: got %v, want no denial of the shard", err)
					} else if ok && strings.Contains(e.Message, "does not know the shard") {
						unknown.Add(1)
					}
				},
				OnResumed: func(shard uint32) { resumed.Add(int32(shard)) },
			}, func(context.Context, client.Delivery) error { return nil })
		}()
		time.Sleep(15 * time.Second)
		cluster.Net.Cut(simcluster.ClientHost, a.Name)
		cluster.Net.Cut(simcluster.ClientHost, b.Name)
		time.Sleep(time.Minute)
		resumed.Store(0)
		cluster.Net.HealAll()
		time.Sleep(20 * time.Second)
		cancel()
		if err := <-ended; err != nil || ready.Load() != 2 || unknown.Load() == 0 || resumed.Load() == 0 {
			t.Errorf("Consume returned %v: %d shards ready, %d errors for an unknown shard, %d resumptions", err, ready.Load(), unknown.Load(), resumed.Load())
		}
	})
}
