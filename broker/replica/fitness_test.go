package replica

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/testkit"
)

func TestReplicaCannotServeDuringARepair(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newKeyedShard(t)
		corrupt, _ := s.corruptReplica(false)
		if err := corrupt.g.CheckServing(); err == nil || !strings.Contains(err.Error(), "is being repaired") {
			t.Errorf("CheckServing of the corrupt replica: got %v, want a repair", err)
		}
		if err := s.nodes[1].g.CheckServing(); err != nil {
			t.Errorf("CheckServing of an intact replica: got %v, want nil", err)
		}
	})
}

func TestReplicaCannotServeWhileItsBrokerStarts(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		var started atomic.Bool
		g := newFixture(t, 1, func(c *Config) { c.Starting = func() bool { return !started.Load() } }).nodes[0].g
		if err := g.CheckServing(); !errors.Is(err, errStarting) {
			t.Errorf("CheckServing during the start: got %v, want %v", err, errStarting)
		}
		started.Store(true)
		if err := g.CheckServing(); err != nil {
			t.Errorf("CheckServing after the start: got %v, want nil", err)
		}
	})
}

// Status reports and readiness probes ask these questions. A walk over the shards would allocate.
func TestStatusOfAnIntactGroupVisitsNoShard(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 1, nil)
		a := b.lead(0)
		shards := []*stream.Shard{a.shard(b.openShard(a, 0, Opening{})), a.shard(b.openShard(a, 1, Opening{}))}
		var last *stream.Subscription
		for i := range stream.MinRedirectBatch + 1 {
			sub, err := shards[i%2].Subscribe(stream.SubscribeOptions{ID: uint64(i + 1)})
			testkit.Must(t, err)
			defer sub.Close()
			last = sub
		}
		if !a.g.Crowded() {
			t.Errorf("Crowded with %d subscriptions: got false, want true", stream.MinRedirectBatch+1)
		}
		last.Close()
		b.settle()
		got := testing.AllocsPerRun(10, func() {
			if crowded, err := a.g.Crowded(), a.g.CheckServing(); crowded || err != nil || a.g.Status().Shards != 2 {
				t.Errorf("status: got crowded %t, error %v and %+v, want false, nil and 2 shards", crowded, err, a.g.Status())
			}
		})
		if got > 0 {
			t.Errorf("status: got %g allocations, want 0", got)
		}
	})
}

// Opening a shard can mark it for repair, and repairLoop can react to that before the shard has joined the group.
func TestShardIsRepairedIfMarkedBeforeItJoinsTheGroup(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 3, nil)
		key := b.openShard(b.lead(0), 0, Opening{})
		b.settle()
		g := b.nodes[1].g
		s := g.find(key)
		g.setShards(map[ShardKey]*shard{})
		s.markForRepair(errMissingRecords)
		time.Sleep(time.Second)
		g.add(s)
		time.Sleep(time.Second)
		if err := s.repairCause(); err != nil {
			t.Errorf("add a shard that needs repair: got cause %v after a second, want none", err)
		}
	})
}
