package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const (
	tableLimit      = 1 << 20
	tableValueBytes = 16 << 10
	valuesPerLimit  = tableLimit / tableValueBytes
)

// limitedTable is the compacted stream s with a size limit, on brokers with the default settings of the cleaner.
type limitedTable struct {
	brokertest.CleanerFixture

	client  *client.Client
	withIDs bool
	writes  int
	want    map[string]string // the number of each key's last write
}

func startLimitedTable(t *testing.T, spec admin.StreamSpec) *limitedTable {
	t.Helper()
	k := &limitedTable{CleanerFixture: brokertest.CleanerFixture{Cluster: brokertest.NewCluster(t), T: t}, want: map[string]string{}}
	if spec.Durability == "Quorum" {
		for _, name := range []string{"a", "b", "z"} {
			brokertest.AddMember(k.Cluster, name, withMetrics).Start()
		}
		k.AwaitInSync()
	} else {
		k.AddStandalone("a", withMetrics).Start()
	}
	spec.Name, spec.Compaction.Enabled = brokertest.Named("s"), true
	brokertest.CreateStream(t, k.Node("a"), spec)
	k.client = k.Dial(k.Nodes())
	return k
}

func withMetrics(cfg *broker.Config) { cfg.Health.Listen = "127.0.0.1:0" }

func eachLimitedTable(t *testing.T, spec admin.StreamSpec, test func(*testing.T, *limitedTable)) {
	t.Helper()
	t.Parallel()
	for _, durability := range []string{"Durable", "Quorum"} {
		t.Run(durability, func(t *testing.T) {
			spec.Durability, spec.Retention.MaxBytes = durability, tableLimit
			testkit.Simulate(t, func(t *testing.T) { test(t, startLimitedTable(t, spec)) })
		})
	}
}

func (k *limitedTable) tryWrite(key string, tombstone bool) error {
	k.writes++
	m, number := client.Message{Key: []byte(key), Tombstone: tombstone}, fmt.Sprint(k.writes)
	if !tombstone {
		m.Payload = fmt.Appendf(nil, "%-*s", tableValueBytes, number)
	}
	if k.withIDs {
		m.ID = number
	}
	if _, err := k.client.Publish(k.T.Context(), brokertest.StreamOf("s"), m); err != nil {
		return err
	}
	if k.want[key] = number; tombstone {
		delete(k.want, key)
	}
	return nil
}

// write stores values for the given number of keys in turn.
func (k *limitedTable) write(prefix string, keys, values int) {
	k.T.Helper()
	for i := range values {
		testkit.Must(k.T, k.tryWrite(fmt.Sprint(prefix, i%keys), false))
	}
}

func (k *limitedTable) replay() map[string]string {
	k.T.Helper()
	sub := brokertest.SubscribeAll(k.T, k.client, client.StreamConfig{SubscribeConfig: client.SubscribeConfig{Start: client.Earliest(), Metadata: true}, ToEnd: true})
	table := map[string]string{}
	for {
		e, err := sub.Next(brokertest.Bounded(k.T))
		if errors.Is(err, client.ErrEndReached) {
			return table
		}
		testkit.Must(k.T, err)
		if table[string(e.Metadata.Key)] = strings.TrimSpace(string(e.Payload)); e.Metadata.Tombstone() {
			delete(table, string(e.Metadata.Key))
		}
	}
}

// wantEveryKey checks the table after retention has had time to apply.
func (k *limitedTable) wantEveryKey() {
	k.T.Helper()
	time.Sleep(12 * time.Second)
	if diff := cmp.Diff(k.want, k.replay()); diff != "" {
		k.T.Fatalf("replay (-want +got):\n%s", diff)
	}
	if k.reportsEviction() {
		k.T.Error("scrape: got an eviction, want none")
	}
}

func (k *limitedTable) reportsEviction() bool {
	k.T.Helper()
	for _, n := range k.Nodes() {
		if !strings.Contains(scrapeNode(k.T, k.Cluster, n), "felix_compaction_evictions_total 0\n") {
			return true
		}
	}
	return false
}

func (k *limitedTable) logBytes() int64 { return k.Leader().Segments.Stats().Bytes }

// wantEviction checks that the log shrinks to its limit, but not much further.
func (k *limitedTable) wantEviction(newestKey string) {
	k.T.Helper()
	testkit.Eventually(k.T, "the log fits its limit", func() bool { return k.logBytes() <= tableLimit })
	time.Sleep(6 * time.Second)
	if got := k.logBytes(); got < tableLimit*3/4 {
		k.T.Errorf("log size: got %d, want about %d", got, tableLimit)
	}
	if got, want := k.replay()[newestKey], k.want[newestKey]; got != want || !k.reportsEviction() {
		k.T.Errorf("replay %s: got write %q and a reported eviction %t, want %q and true", newestKey, got, k.reportsEviction(), want)
	}
}

// The current values always need less than the size limit, so no mix of writes, pauses and restarts may lose one.
func TestSizeLimitKeepsValuesThatFit(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	for i, durability := range []string{"Durable", "Quorum"} {
		t.Run(durability, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(testkit.Seed(t), uint64(i)))
				limit := admin.Retention{MaxBytes: tableLimit >> r.IntN(2)}
				k := startLimitedTable(t, admin.StreamSpec{Durability: durability, Retention: limit})
				quiet, busy := 1+r.IntN(15), 1+r.IntN(15)
				k.write("quiet", quiet, quiet)
				for range 4 {
					k.withIDs = r.IntN(2) == 0
					for range valuesPerLimit/2 + r.IntN(2*valuesPerLimit) {
						testkit.Must(t, k.tryWrite(fmt.Sprint("busy", r.IntN(busy)), r.IntN(8) == 0))
						if got, most := k.logBytes(), int64(tableLimit*5/2); got > most {
							t.Fatalf("log size: got %d, want at most %d", got, most)
						}
					}
					if r.IntN(2) == 0 {
						time.Sleep(time.Duration(r.IntN(8000)) * time.Millisecond)
						continue
					}
					n := k.Nodes()[r.IntN(len(k.Nodes()))]
					n.PowerOff()
					if n.Start(); durability == "Quorum" {
						k.AwaitInSync()
					}
					k.client = k.Dial(k.Nodes())
				}
				k.wantEveryKey()
			})
		})
	}
}

func TestSizeLimitEvictsValuesThatDoNotFit(t *testing.T) {
	eachLimitedTable(t, admin.StreamSpec{}, func(_ *testing.T, k *limitedTable) {
		k.write("k", 100, 100)
		k.wantEviction("k99")
	})
}

func TestSizeLimitCountsRecordsWithinTheMinimumLag(t *testing.T) {
	eachLimitedTable(t, admin.StreamSpec{Compaction: admin.Compaction{MinLag: admin.Duration(time.Hour)}}, func(_ *testing.T, k *limitedTable) {
		k.write("k", 1, 2*valuesPerLimit)
		k.wantEviction("k0")
	})
}

func TestSizeLimitWaitsUntilAFailingCleanerHasStalled(t *testing.T) {
	testkit.Long(t)
	eachLimitedTable(t, admin.StreamSpec{}, func(t *testing.T, k *limitedTable) {
		for _, n := range k.Nodes() {
			n.Disk().Inject(faultfs.Fault{Op: faultfs.OpOpen, Name: faultfs.HasSuffix("compacted.tmp"), Times: -1})
		}
		k.write("quiet", 1, 1)
		k.write("busy", 1, 2*valuesPerLimit)
		k.wantEveryKey()
		brokertest.AwaitCleaner(t, k.Leader(), "the cleaner stalls", func(s compaction.Status) bool { return s.Stalled })
		k.wantEviction("busy0")
	})
}

func TestPublishesWaitForTheCleanerAtTwiceTheSizeLimit(t *testing.T) {
	eachLimitedTable(t, admin.StreamSpec{}, func(t *testing.T, k *limitedTable) {
		wantDelay := func(when string, want bool) {
			t.Helper()
			for _, k.withIDs = range []bool{true, false} {
				begin := time.Now()
				k.write("busy", 1, 1)
				if took := time.Since(begin); took >= tableValueBytes*time.Microsecond != want {
					t.Errorf("publish %s with IDs %t: got a duration of %v, want a delay %t", when, k.withIDs, took, want)
				}
			}
		}
		k.write("quiet", 1, 1)
		resume := k.Leader().PauseCleaning()
		k.write("busy", 1, valuesPerLimit*3/2)
		wantDelay("above the limit", false)
		k.write("busy", 1, valuesPerLimit/2)
		wantDelay("at twice the limit", true)
		k.wantEveryKey()
		resume()
		k.wantEveryKey()
		wantDelay("after a pass", false)
	})
}

func TestLoweredSizeLimitKeepsValuesThatFitInUnequalShards(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		k := startLimitedTable(t, admin.StreamSpec{Durability: "Durable", Shards: 2})
		var keys [2][]string
		for i := range 200 {
			shard := client.Shards{Count: 2}.ShardOf(fmt.Append(nil, i, "/0"))
			keys[shard] = append(keys[shard], fmt.Sprint(i, "/"))
		}
		resume := parts.Of(k.Node("a").Broker()).Streams.Get(brokertest.Named("s").CatalogName()).Status(1).Shard.PauseCleaning()
		for _, key := range keys[0][:valuesPerLimit*3/4] {
			k.write(key, 1, 1)
		}
		k.write(keys[1][0], 1, valuesPerLimit)
		_, err := k.Node("a").Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Retention: &admin.Retention{MaxBytes: tableLimit}})
		testkit.Must(t, err)
		time.Sleep(40 * time.Second)
		resume()
		k.wantEveryKey()
	})
}

func TestLoweredSizeLimitWaitsForRecentTombstones(t *testing.T) {
	eachLimitedTable(t, admin.StreamSpec{}, func(t *testing.T, k *limitedTable) {
		k.write("quiet", 5, 5)
		k.write("deleted", 50, 50)
		time.Sleep(6 * time.Second)
		for i := range 50 {
			testkit.Must(t, k.tryWrite(fmt.Sprint("deleted", i), true))
		}
		_, err := k.Node("a").Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Retention: &admin.Retention{MaxBytes: tableLimit / 4}})
		testkit.Must(t, err)
		k.wantEveryKey()
	})
}

// stallFollower takes a follower over the size limit, and waits until its cleaner has stalled.
func (k *limitedTable) stallFollower() (_ *simcluster.Node, group uint32) {
	t := k.T
	t.Helper()
	st, err := k.Node("a").Admin().Stream(brokertest.Bounded(t), brokertest.Named("s"))
	testkit.Must(t, err)
	follower := k.Node("z")
	if brokertest.CleanedShard(follower.Broker()) == k.Leader() {
		follower = k.Node("b")
	}
	testkit.Must(t, follower.Admin().PinLeader(brokertest.Bounded(t), st.Shards[0].Group, st.Shards[0].Leader, ""))
	follower.Disk().Inject(faultfs.Fault{Op: faultfs.OpOpen, Name: faultfs.HasSuffix("compacted.tmp"), Times: -1})
	k.write("busy", 1, 2*valuesPerLimit)
	brokertest.AwaitCleaner(t, brokertest.CleanedShard(follower.Broker()), "the cleaner stalls", func(s compaction.Status) bool { return s.Stalled })
	return follower, st.Shards[0].Group
}

func TestFollowersStallDoesNotEvictOnceItLeads(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		k := startLimitedTable(t, admin.StreamSpec{Durability: "Quorum", Retention: admin.Retention{MaxBytes: tableLimit}})
		k.write("quiet", 1, 1)
		follower, group := k.stallFollower()
		follower.Disk().Heal()
		testkit.Must(t, follower.Admin().PinLeader(brokertest.Bounded(t), group, follower.Name, ""))
		k.wantEveryKey()
	})
}

func TestFollowerWithAFullDiskEvictsNothing(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		k := startLimitedTable(t, admin.StreamSpec{Durability: "Quorum", Retention: admin.Retention{MaxBytes: tableLimit}})
		k.write("quiet", 1, 1)
		follower, _ := k.stallFollower()
		replica := brokertest.CleanedShard(follower.Broker())
		follower.Disk().SetFree(0)
		k.write("busy", 1, valuesPerLimit)
		time.Sleep(20 * time.Second)
		if got := replica.Segments.Oldest(); got != 0 {
			t.Errorf("oldest offset of the follower: got %d, want 0", got)
		}
	})
}

func TestStandbyAboveItsSizeLimitEvictsNothing(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.NewCluster(t).AddStandalone("a").Start()
		c := newLogCopy(t, n, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Compaction: brokertest.EagerCompaction(), Retention: admin.Retention{MaxBytes: tableLimit}})
		_, err := c.API.UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Retention: &admin.Retention{}})
		testkit.Must(t, err)
		c.Write(c.Client, tableLimit/8, "a", "a", "b", "c", "d", "e", "f")
		c.AwaitCompacted(c.API, 0)
		testkit.Must(t, c.CopyAll())
		time.Sleep(time.Minute)
		st, err := c.API.Stream(brokertest.Bounded(t), c.Dst.Name)
		testkit.Must(t, err)
		if got := st.Shards[0]; got.OldestOffset != 0 || got.LogBytes <= tableLimit || got.Compaction.CleanedOffset == 0 {
			t.Errorf("describe the standby: got %+v, want a compacted log from offset 0 that exceeds %d bytes", got, tableLimit)
		}
	})
}

// A reopened log has the status of its predecessor when the cleaner finds it.
func TestCleanerDoesNotInheritAStall(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		k := startLimitedTable(t, admin.StreamSpec{Durability: "Durable", Retention: admin.Retention{MaxBytes: tableLimit}})
		k.Leader().Cleaning().SetStatus(compaction.Status{Stalled: true})
		defer k.Leader().PauseCleaning()()
		k.write("quiet", 1, 1)
		k.write("busy", 1, valuesPerLimit*3/2)
		k.wantEveryKey()
	})
}

func TestLongPassLetsASmallLogKeepItsSizeLimit(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		k := startLimitedTable(t, admin.StreamSpec{Durability: "Durable", Retention: admin.Retention{MaxBytes: tableLimit / 8}})
		n := k.Node("a")
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("large"), Durability: "Durable", Compaction: brokertest.EagerCompaction()})
		for range 16 {
			_, err := k.client.Publish(t.Context(), brokertest.StreamOf("large"), client.Message{Keyed: true, Payload: make([]byte, tableLimit/2)})
			testkit.Must(t, err)
		}
		large := parts.Of(n.Broker()).Streams.Get(brokertest.Named("large").CatalogName()).Status(0).Shard
		_, begin := n.Disk().Hold(faultfs.OpOpen, func(name string) bool {
			return brokertest.InStream("large")(name) && strings.HasSuffix(name, "compacted.tmp")
		})
		defer begin()
		_, finish := n.Disk().Hold(faultfs.OpDatasync, func(name string) bool {
			return brokertest.InStream("large")(name) && strings.HasSuffix(name, "compacted.tmp")
		})
		defer finish()
		brokertest.AwaitCleaner(t, large, "the pass begins", func(s compaction.Status) bool { return s.Running })
		time.Sleep(time.Second)
		k.write("k", 1, valuesPerLimit*3/2)
		begin()
		time.Sleep(5 * time.Second)
		if got, running := k.logBytes(), large.Cleaning().Status().Running; got > tableLimit/8 || !running {
			t.Errorf("small log: got %d bytes and a running pass %t, want at most %d and true", got, running, tableLimit/8)
		}
	})
}

func TestFullStreamAdmitsSomeTombstones(t *testing.T) {
	eachLimitedTable(t, admin.StreamSpec{Retention: admin.Retention{OnFull: "RejectNew"}}, func(t *testing.T, k *limitedTable) {
		long := strings.Repeat("k", 1000)
		fill := func(tombstones bool) {
			t.Helper()
			var err error
			for i := 0; err == nil && i < 200; i++ {
				k.withIDs = i%2 == 0
				err = k.tryWrite(fmt.Sprint(long, i), tombstones)
			}
			if e, ok := errors.AsType[*client.Error](err); !ok || e.Reason != stream.ReasonStreamFull || !strings.Contains(e.Message, "tombstones") {
				t.Fatalf("fill with tombstones %t: got %v, want %s with tombstones as a remedy", tombstones, err, stream.ReasonStreamFull)
			}
		}
		resume := k.Leader().PauseCleaning()
		fill(false)
		if fill(true); len(k.want) > 0 {
			t.Fatalf("delete every key: got %d left, want none", len(k.want))
		}
		resume()
		k.wantEveryKey()
		k.write("new", 10, 10)
	})
}
