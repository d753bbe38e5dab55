package storage

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// untilCompacted is enough for the cleaner of simulateCleaner to find a shard quiet, and for every replica's pass.
const untilCompacted = 10 * time.Second

// workQueue is the compacted stream s with consumer groups.
type workQueue struct{ brokertest.CleanerFixture }

func simulateWorkQueue(t *testing.T, durability string, settings admin.Compaction, test func(*testing.T, workQueue), change ...func(*broker.Config)) {
	t.Helper()
	settings.Enabled = true
	simulateCleaner(t, durability, settings, func(t *testing.T, f brokertest.CleanerFixture) { test(t, workQueue{f}) }, change...)
}

func eachDurability(t *testing.T, test func(t *testing.T, durability string)) {
	t.Helper()
	t.Parallel()
	for _, durability := range []string{"Durable", "Quorum"} {
		t.Run(durability, func(t *testing.T) { test(t, durability) })
	}
}

func waitingFor(age time.Duration, bytes int64) func(*broker.Config) {
	return func(cfg *broker.Config) {
		cfg.Streams.CompactionWait, cfg.Streams.CompactionWaitBytes = broker.Duration(age), bytes
	}
}

func (q workQueue) group(name string) *client.Group {
	return q.Dial(q.Nodes()).Group(brokertest.StreamOf("s"), name)
}

func (q workQueue) createGroup(name string) *client.Group {
	q.T.Helper()
	g := q.group(name)
	_, _, err := g.CreateWith(brokertest.Bounded(q.T), client.GroupConfig{Start: new(client.Earliest())})
	testkit.Must(q.T, err)
	return g
}

func (q workQueue) commitKafka(group string, shard uint32, offset uint64) {
	q.T.Helper()
	ref := wire.GroupRef{StreamRef: wire.StreamRef{TenantID: brokertest.Named("s").Tenant, Namespace: "default", Stream: "s"}, Shard: shard, Group: group}
	c := q.Dial(q.Nodes())
	testkit.Retry(q.T, "commit a Kafka offset", time.Second, func(ctx context.Context) error {
		_, err := c.Request(ctx, &wire.KafkaOffsetCommit{GroupRef: ref, Offset: int64(offset)}, nil)
		return err
	})
}

// drain acknowledges the records that a group receives from a shard. It returns their number and the group's total loss.
func (q workQueue) drain(g *client.Group, shard uint32) (received, lost uint64) {
	q.T.Helper()
	for {
		deliveries, err := g.Poll(brokertest.Bounded(q.T), shard, client.PollOptions{MaxRecords: 100, Wait: time.Second})
		testkit.Must(q.T, err)
		if len(deliveries) == 0 {
			info, err := g.Describe(q.T.Context(), shard)
			testkit.Must(q.T, err)
			return received, info.Lost
		}
		for _, d := range deliveries {
			received++
			testkit.Must(q.T, g.Ack(q.T.Context(), d))
		}
	}
}

func (q workQueue) wantDrained(g *client.Group, wantReceived, wantLost uint64) {
	q.T.Helper()
	if received, lost := q.drain(g, 0); received != wantReceived || lost != wantLost {
		q.T.Fatalf("consume: got %d records and %d lost, want %d and %d", received, lost, wantReceived, wantLost)
	}
}

func (q workQueue) wantListedLoss(group string, want uint64) {
	q.T.Helper()
	list, err := q.Node("a").Admin().ConsumerGroups(brokertest.Bounded(q.T), admin.ConsumerGroupQuery{Group: group})
	if err != nil || len(list.Groups) != 1 || list.Groups[0].Lost != want {
		q.T.Fatalf("list group %s: got %#v, %v; want %d lost", group, list, err, want)
	}
}

func (q workQueue) restart() {
	q.T.Helper()
	for _, n := range q.Nodes() {
		n.PowerOff()
	}
	brokertest.StartConcurrently(q.T, q.Nodes()...)
}

func TestCompactionWaitsForConsumerGroups(t *testing.T) {
	eachDurability(t, func(t *testing.T, durability string) {
		simulateWorkQueue(t, durability, admin.Compaction{}, func(t *testing.T, q workQueue) {
			q.createGroup("workers")
			q.Publish("a1 a2 b1 b2 a3 b3")
			q.WantAfter(untilCompacted, "a1 a2 b1 b2 a3 b3")
			if got, want := q.Leader().Cleaning().Status().Paused, "waiting for consumer group workers at offset 0"; got != want {
				t.Errorf("status: got %q, want %q", got, want)
			}
			q.commitKafka("billing", 0, 4)
			q.restart()
			q.WantAfter(untilCompacted, "a1 a2 b1 b2 a3 b3")

			g := q.group("workers")
			retried := brokertest.PollFor(t, g, 0)[0]
			q.wantDrained(g, 5, 0)
			testkit.Must(t, g.Nack(t.Context(), retried, 0))
			q.WantAfter(untilCompacted, "a1 a2 b1 b2 a3 b3")
			testkit.Must(t, g.DeadLetter(t.Context(), brokertest.PollFor(t, g, 0)[0])) // stores a copy
			q.WantAfter(untilCompacted, "a2 b2 a3 b3")
			q.commitKafka("billing", 0, q.Leader().Mark())
			q.WantAfter(untilCompacted, "a3 b3")
			q.wantListedLoss("workers", 0)
			q.wantListedLoss("kafka:billing", 0)
			q.wantDrained(q.createGroup("later"), 2, 0)
		})
	})
}

func TestCompactionWaitsForADeadLetterWithoutACopy(t *testing.T) {
	testkit.Long(t)
	simulateWorkQueue(t, "Durable", admin.Compaction{}, func(t *testing.T, q workQueue) {
		g, large := q.createGroup("workers"), "a"+strings.Repeat("1", 8<<20)
		q.Publish(large + " a2")
		testkit.Must(t, g.DeadLetter(t.Context(), brokertest.PollFor(t, g, 0)[0]))
		q.wantDrained(g, 1, 0)
		time.Sleep(untilCompacted)
		testkit.Must(t, g.Redrive(t.Context(), 0, 0))
		time.Sleep(untilCompacted)
		q.wantDrained(g, 1, 0)
		q.WantAfter(untilCompacted, "a2")
	})
}

func TestCompactionCountsWhatGroupsMissAfterTheAgeLimit(t *testing.T) {
	eachDurability(t, func(t *testing.T, durability string) {
		simulateWorkQueue(t, durability, admin.Compaction{}, func(t *testing.T, q workQueue) {
			q.Publish("z1 z2") // removed before the groups exist, and so no loss
			q.WantAfter(untilCompacted, "z2")
			q.createGroup("workers")
			q.Publish("a1")
			q.commitKafka("billing", 0, q.Leader().Mark()) // a leader change can have added an offset
			q.Publish("a2 a3 b1 b2")
			q.WantAfter(40*time.Second, "z2 a1 a2 a3 b1 b2")
			q.Publish("b3 b4")
			q.WantAfter(30*time.Second, "z2 a3 b2 b3 b4")
			q.wantListedLoss("kafka:billing", 2)
			q.wantDrained(q.group("workers"), 5, 3)
			q.wantListedLoss("workers", 3)
		}, waitingFor(time.Minute, 0))
	})
}

func TestCompactionWaitsOnlyWithinItsByteLimits(t *testing.T) {
	const updates, valueBytes = 40, 8 << 10
	for name, c := range map[string]struct {
		limit   int64
		lowDisk bool
	}{"setting": {limit: 10 * valueBytes}, "low disk": {lowDisk: true}} {
		t.Run(name, func(t *testing.T) {
			simulateWorkQueue(t, "Durable", admin.Compaction{}, func(t *testing.T, q workQueue) {
				g := q.createGroup("workers")
				q.Publish(strings.Repeat("a"+strings.Repeat("1", valueBytes)+" ", updates))
				if c.lowDisk {
					q.Node("a").Disk().SetFree(updates * valueBytes * 3 / 2)
				}
				time.Sleep(untilCompacted)
				q.Node("a").Disk().Heal()
				if received, lost := q.drain(g, 0); received < 5 || received > updates/2+1 || received+lost != updates {
					t.Errorf("consume: got %d records and %d lost, want 5 to %d of %d and the rest lost", received, lost, updates/2+1, updates)
				}
			}, waitingFor(0, c.limit))
		})
	}
}

func TestLowDiskLeavesASmallShardItsWait(t *testing.T) {
	simulateWorkQueue(t, "Durable", admin.Compaction{}, func(t *testing.T, q workQueue) {
		const largeBytes = 1 << 20
		brokertest.CreateStream(t, q.Node("a"), admin.StreamSpec{Name: brokertest.Named("large"), Compaction: admin.Compaction{Enabled: true}})
		large := parts.Of(q.Node("a").Broker()).Streams.Get(brokertest.Named("large").CatalogName()).Status(0).Shard
		defer large.PauseCleaning()()
		_, err := q.Node("a").Client().Publish(t.Context(), brokertest.StreamOf("large"), client.Message{Payload: make([]byte, largeBytes)})
		testkit.Must(t, err)
		q.createGroup("workers")
		q.Publish("a1 a2 a3 a4")
		q.Node("a").Disk().SetFree(largeBytes / 2)
		q.WantAfter(untilCompacted, "a1 a2 a3 a4")
	})
}

func TestWaitingGroupCountsNoControlRecordAsLost(t *testing.T) {
	testkit.Long(t)
	simulateWorkQueue(t, "Quorum", admin.Compaction{}, func(_ *testing.T, q workQueue) {
		q.createGroup("workers")
		q.Publish("a1 a2")
		q.wantDrained(q.group("workers"), 2, 0)
		q.restart() // the next record follows a generation-start record
		q.Publish("a3")
		q.WantAfter(untilCompacted, "a2 a3")
		if got := q.Leader().Tables().Compaction().Before; got != 2 {
			q.T.Errorf("compaction offset: got %d, want the group's position 2", got)
		}
		q.restart()
		q.WantAfter(untilCompacted, "a2 a3")
		q.wantDrained(q.group("workers"), 1, 0)
	})
}

func TestAbandonedGroupMakesTheSizeLimitEvictNothing(t *testing.T) {
	eachLimitedTable(t, admin.StreamSpec{}, func(_ *testing.T, k *limitedTable) {
		q := workQueue{k.CleanerFixture}
		q.createGroup("abandoned")
		k.write("cold", 10, 10)
		// The table exceeds its limit unless the held tombstones are compacted too.
		resume := k.Leader().PauseCleaning()
		k.write("brief", valuesPerLimit*3/2, valuesPerLimit*3/2)
		for i := range valuesPerLimit * 3 / 2 {
			testkit.Must(k.T, k.tryWrite(fmt.Sprint("brief", i), true))
		}
		resume()
		k.wantEveryKey()
		k.write("hot", 4, 2*valuesPerLimit)
		k.wantEveryKey()
		if got := k.Leader().Segments.Stats().Bytes; got > tableLimit {
			k.T.Errorf("log size: got %d, want at most %d", got, tableLimit)
		}
	})
}

func TestTombstonesWaitForAGroupThatReplays(t *testing.T) {
	settings := admin.Compaction{TombstoneLifetime: admin.Duration(20 * time.Second)}
	simulateWorkQueue(t, "Durable", settings, func(_ *testing.T, q workQueue) {
		q.Publish("a1 b1 b c1")
		q.WantAfter(untilCompacted, "a1 b c1")
		q.commitKafka("billing", 0, 1)
		q.WantAfter(time.Minute, "a1 b c1")
		q.WantAfter(30*time.Second, "a1 c1")
		q.wantListedLoss("kafka:billing", 1)
	}, waitingFor(time.Minute, 0))
}

func TestCompactionWaitsForTheGroupsOfOtherShards(t *testing.T) {
	testkit.Long(t)
	simulateWorkQueue(t, "Quorum", admin.Compaction{}, func(t *testing.T, q workQueue) {
		name, api := brokertest.Named("s"), q.Node("a").Admin()
		testkit.Must(t, api.DeleteStream(brokertest.Bounded(t), name))
		brokertest.CreateStream(t, q.Node("a"), admin.StreamSpec{Name: name, Durability: "Durable", Shards: 2, Compaction: admin.Compaction{Enabled: true}})
		other := slices.IndexFunc(q.Nodes(), func(n *simcluster.Node) bool {
			return parts.Of(n.Broker()).Streams.Get(name.CatalogName()).Status(1).Shard != nil
		})
		if other < 0 || brokertest.CleanedShard(q.Nodes()[other].Broker()) != nil {
			t.Fatalf("placement: got shard 1 on broker %d, want it apart from shard 0", other)
		}
		q.commitKafka("billing", 1, 0)
		q.Publish("a1 a2")
		q.WantAfter(untilCompacted, "a1 a2")

		for _, n := range q.Nodes() {
			n.Stop()
		}
		brokertest.StartConcurrently(t, slices.Delete(q.Nodes(), other, other+1)...)
		q.WantAfter(untilCompacted, "a1 a2")
		q.Nodes()[other].Start()
		q.WantAfter(time.Minute, "a1 a2")
		q.commitKafka("billing", 0, q.Leader().Mark())
		q.WantAfter(time.Minute, "a2")
	})
}
