package consume

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestSeekCancelsTheHandlerBeforeReplayingItsKey(t *testing.T) {
	testkit.Long(t)
	simulate(t, true, 1, func(e *env) {
		e.configure(client.GroupConfig{Ordered: true})
		e.publish(0, 3)
		var calls, running atomic.Int32
		e.start(client.ConsumeConfig{Concurrency: 4}, func(ctx context.Context, d client.Delivery) error {
			if running.Add(1) > 1 {
				e.Errorf("offset %d overlaps another record of its key", d.Offset)
			}
			defer running.Add(-1)
			if calls.Add(1) == 2 {
				<-ctx.Done()
				time.Sleep(time.Second)
			}
			return context.Cause(ctx)
		})
		time.Sleep(time.Second)
		_, err := e.group.Seek(e.Context(), 0, client.Earliest())
		testkit.Must(e, err)
		if e.awaitDrained(4*time.Second, 0); calls.Load() != 5 {
			e.Errorf("%d handler calls, want 2 before the seek and 3 after it", calls.Load())
		}
	})
}

func TestShardThatMissedAnUpdateAdoptsIt(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, nodes := t.Context(), simcluster.Start(t, 3).Members()
		_, _, err := nodes[0].Admin().CreateStream(ctx, admin.StreamSpec{Name: jobsName, Shards: 3, Durability: "Durable"}, "")
		testkit.Must(t, err)
		g := nodes[0].Client().Group(jobs, "g")
		testkit.Retry(t, "the group is created", time.Second, func(ctx context.Context) error {
			_, err := g.Configure(ctx, client.GroupConfig{})
			return err
		})
		list, err := nodes[0].Admin().ConsumerGroups(ctx, admin.ConsumerGroupQuery{Tenant: jobsName.Tenant})
		testkit.Must(t, err)
		owner := func(shard int) *simcluster.Node {
			return nodes[slices.IndexFunc(nodes, func(n *simcluster.Node) bool { return n.Name == list.Groups[0].Shards[shard].Broker })]
		}
		g = owner(0).Client().Group(jobs, "g")
		owner(1).Kill()
		if _, err = g.Update(ctx, client.GroupUpdate{Ordered: new(true)}); err == nil || !strings.Contains(err.Error(), "all shards except shard 1:") {
			t.Errorf("the update: %v", err)
		}
		_, err = owner(0).Client().Group(jobs, "new").Configure(ctx, client.GroupConfig{Start: new(client.Latest())})
		if err == nil || !strings.Contains(err.Error(), "starts at the oldest record there") {
			t.Errorf("the creation: %v", err)
		}
		owner(1).Start()
		time.Sleep(10 * time.Second)
		_, err = g.Poll(ctx, 1, client.PollOptions{})
		testkit.Must(t, err)
		for shard := range uint32(3) {
			if info, err := g.Describe(ctx, shard); err != nil || !info.Settings.Ordered {
				t.Errorf("shard %d: %+v, %v", shard, info, err)
			}
		}
	})
}

func TestRecreatedShardInheritsTheSettings(t *testing.T) {
	simulate(t, true, 3, func(e *env) {
		ctx := e.Context()
		e.configure(client.GroupConfig{Ordered: true})
		for shard := range e.shards {
			_, err := e.group.Delete(ctx, shard)
			testkit.Must(e, err)
			_, err = e.group.Poll(ctx, shard, client.PollOptions{})
			testkit.Must(e, err)
			if info, err := e.group.Describe(ctx, shard); err != nil || !info.Exists || !info.Settings.Ordered {
				e.Errorf("shard %d: %+v, %v", shard, info, err)
			}
		}
		_, err := e.group.Delete(ctx, 0)
		testkit.Must(e, err)
		if got, err := e.group.Update(ctx, client.GroupUpdate{Policy: client.GroupPolicy{MaxAttempts: 2}}); err != nil || !got.Ordered {
			e.Errorf("the update: %+v, %v", got, err)
		}
	})
}

func TestRemovedControlRecordIsNoLoss(t *testing.T) {
	simulate(t, true, 1, func(e *env) {
		e.publish(0, 1)
		_, _, err := e.group.Create(e.Context(), 0, client.Latest())
		testkit.Must(e, err)
		for _, before := range []uint64{1, 2} { // the first trim's control record has offset 1
			_, err := e.client.Trim(e.Context(), jobs, client.Trim{Before: before})
			testkit.Must(e, err)
			e.publish(0, 1)
		}
		if got, err := e.group.Poll(e.Context(), 0, client.PollOptions{MaxRecords: 9}); err != nil || len(got) != 2 || e.total().Lost != 0 {
			e.Errorf("got %+v, %v and %+v", got, err, e.total())
		}
	})
}

func TestLossOmitsControlRecordsBetweenLostRecords(t *testing.T) {
	testkit.Raced(t)
	simulate(t, true, 1, func(e *env) {
		_, _, err := e.group.Create(e.Context(), 0, client.Earliest())
		testkit.Must(e, err)
		for _, before := range []uint64{1, 2, 3, 15} { // the control records have offsets 3, 7, 11 and 15
			e.publish(0, 3)
			_, err := e.client.Trim(e.Context(), jobs, client.Trim{Before: before})
			testkit.Must(e, err)
		}
		if got := e.total(); got.Lost != 12 || got.Lag != 0 {
			e.Errorf("got %+v, want 12 lost records", got)
		}
	})
}

func TestHandlerLearnsOfItsLastAttempt(t *testing.T) {
	testkit.Raced(t)
	withAndWithoutPolicies(t, 1, func(e *env) {
		e.publish(0, 2)
		_, err := e.group.Poll(e.Context(), 0, client.PollOptions{MaxRecords: 2, Visibility: time.Second}) // a consumer that crashes
		testkit.Must(e, err)
		var last []bool
		stop := e.start(client.ConsumeConfig{MaxAttempts: 3}, func(_ context.Context, d client.Delivery) error {
			if d.Offset == 0 {
				return nil
			}
			last = append(last, d.LastAttempt)
			return errors.New("failed")
		})
		e.awaitDrained(time.Minute, 1)
		if stop(); len(last) < 2 || slices.Index(last, true) != len(last)-1 {
			e.Errorf("LastAttempt of each call: %v", last)
		}
	})
}
