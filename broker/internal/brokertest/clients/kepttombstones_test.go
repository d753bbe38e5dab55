package clients

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const (
	keptLifetime = 4 * time.Second
	// untilPurged covers a pass, a search, the lifetime and another pass.
	untilPurged = 2 * keptLifetime
)

// spreadTable is the compacted stream s, whose keys can be in several shards.
type spreadTable struct {
	*simcluster.Cluster

	t     *testing.T
	entry *simcluster.Node
}

func briefTombstones() admin.Compaction {
	c := brokertest.EagerCompaction()
	c.TombstoneLifetime = admin.Duration(keptLifetime)
	return c
}

func simulateSpreadTable(t *testing.T, brokers int, spec admin.StreamSpec, test func(*testing.T, *spreadTable)) {
	t.Helper()
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, brokers, brokertest.WithHTTP, func(cfg *broker.Config) { cfg.Tuning.CompactionInterval = 250 * time.Millisecond })
		spec.Name, spec.Compaction = brokertest.Named("s"), briefTombstones()
		brokertest.CreateStream(t, c.Members()[0], spec)
		test(t, &spreadTable{c, t, c.Members()[0]})
	})
}

// write publishes records such as "a=1" to a shard. A key alone is a tombstone.
func (s *spreadTable) write(shard uint32, records string) {
	s.t.Helper()
	c := s.entry.Client()
	for record := range strings.FieldsSeq(records) {
		var payload []byte
		key, value, hasValue := strings.Cut(record, "=")
		if hasValue {
			payload = []byte(value)
		}
		publishToShard(s.t, c, shard, key, payload)
		time.Sleep(time.Millisecond)
	}
}

// wantAfter checks every running replica of a shard after some simulated time.
func (s *spreadTable) wantAfter(delay time.Duration, name string, shard int, want string) {
	s.t.Helper()
	time.Sleep(delay)
	replicas := 0
	for _, n := range s.Members() {
		if n.Broker() == nil {
			continue
		}
		if k := parts.Of(n.Broker()).Streams.Get(brokertest.Named(name).CatalogName()).Status(shard).Shard; k != nil {
			records, _, err := k.Read(s.t.Context(), stream.ReadOptions{From: k.Oldest()})
			var got []string
			for _, r := range records {
				got = append(got, strings.TrimSuffix(fmt.Sprintf("%s=%s", r.Key, r.Payload), "="))
			}
			if replicas++; err != nil || strings.Join(got, " ") != want || k.Cleaning().Status().Stalled {
				s.t.Fatalf("read %s shard %d on %s: got %v, %v with %+v and %+v; want [%s]", name, shard, n.Name, got, err, k.Tables().Kept(), k.Cleaning().Status(), want)
			}
		}
	}
	if replicas == 0 {
		s.t.Fatalf("read %s shard %d: got no replica, want at least one", name, shard)
	}
}

func (s *spreadTable) describe() admin.Stream {
	s.t.Helper()
	st, err := s.entry.Admin().Stream(brokertest.Bounded(s.t), brokertest.Named("s"))
	testkit.Must(s.t, err)
	return st
}

func TestTombstoneStaysWhileAnotherShardHasAnOlderValue(t *testing.T) {
	testkit.Raced(t)
	simulateSpreadTable(t, 1, admin.StreamSpec{Durability: "Durable", Shards: 2}, func(t *testing.T, s *spreadTable) {
		s.write(1, "cy=1 gone=1 gone")
		site := &httpSite{t: t, c: s.Cluster, at: s.entry}
		site.check("POST "+streamURL+"records?key=cy&tombstone=true", "", http.StatusOK, `"shard":0`)
		s.write(0, "own=1 own gone newer end=1")
		s.write(1, "newer=1")
		s.wantAfter(2*untilPurged, "s", 0, "cy end=1")
		s.entry.PowerOff()
		s.entry.Start()
		s.wantAfter(untilPurged, "s", 0, "cy end=1")
		s.write(0, "end=2")
		s.wantAfter(untilPurged, "s", 0, "cy end=2")

		s.write(1, "cy=2")
		s.wantAfter(keptLifetime, "s", 0, "cy end=2") // a subscriber may have read the older value
		s.wantAfter(keptLifetime, "s", 0, "end=2")
	})
}

func TestCompactedStreamGainsShards(t *testing.T) {
	simulateSpreadTable(t, 1, admin.StreamSpec{Durability: "Durable"}, func(t *testing.T, s *spreadTable) {
		publish := func(m client.Message) {
			_, err := s.entry.Client().Publish(brokertest.Bounded(t), brokertest.StreamOf("s"), m)
			testkit.Must(t, err)
		}
		publish(client.Message{Key: []byte("cy"), Payload: []byte("1")})
		_, err := s.entry.Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(4))})
		testkit.Must(t, err)
		brokertest.ReplaceCompaction(t, s.entry.Admin(), admin.Compaction{})
		brokertest.ReplaceCompaction(t, s.entry.Admin(), briefTombstones())
		var others []string
		for i := 0; len(others) < 2; i++ {
			if (client.Shards{Count: 4}).ShardOf(fmt.Append(nil, i)) == 2 {
				others = append(others, fmt.Sprint(i))
			}
		}
		publish(client.Message{Key: []byte("cy"), Tombstone: true})
		publish(client.Message{Key: []byte(others[0]), Tombstone: true})
		publish(client.Message{Key: []byte(others[1]), Payload: []byte("1")})
		s.wantAfter(untilPurged, "s", 2, "cy "+others[1]+"=1")
	})
}

func TestReplicasAgreeOnKeptTombstones(t *testing.T) {
	testkit.Long(t)
	simulateSpreadTable(t, 3, admin.StreamSpec{Durability: "Quorum", Shards: 2}, func(t *testing.T, s *spreadTable) {
		group, absent := s.describe().Shards[0].Group, s.Members()[2]
		testkit.Must(t, s.entry.Admin().PinLeader(brokertest.Bounded(t), group, s.entry.Name, ""))
		s.write(1, "a=1 c=1")
		s.write(0, "a b c end=1")
		absent.Stop()
		s.wantAfter(2*untilPurged, "s", 0, "a c end=1")
		absent.Start()
		s.AwaitInSync()
		s.wantAfter(untilPurged, "s", 0, "a c end=1")

		absent.Disk().Inject(faultfs.Fault{Op: faultfs.OpOpen, Name: faultfs.HasSuffix("/0/compacted.tmp"), Times: -1})
		s.write(1, "a=2")
		time.Sleep(untilPurged)
		v, err := parts.Of(s.entry.Broker()).Consistency.VerifyGroup(brokertest.Bounded(t), group, "")
		if err != nil || len(v.Differences)+len(v.Skipped) > 0 || v.Records == 0 {
			t.Errorf("verify while one replica has a released tombstone: got %+v, %v; want equal records", v, err)
		}
		absent.Stop()
		absent.Disk().Heal()
		absent.Start()
		s.AwaitInSync()
		s.wantAfter(untilPurged, "s", 0, "c end=1")
	})
}

func TestUnavailableShardPostponesOnlyThePurge(t *testing.T) {
	testkit.Long(t)
	simulateSpreadTable(t, 3, admin.StreamSpec{Durability: "Durable", Shards: 2}, func(_ *testing.T, s *spreadTable) {
		shards := s.describe().Shards
		other := s.Node(shards[1].Owner)
		s.entry = s.Node(shards[0].Owner)
		s.write(1, "cy=1")
		s.write(0, "cy=2 b=1 end=1")
		other.Kill()
		s.write(0, "cy b end=2")
		s.wantAfter(80*time.Second, "s", 0, "cy b end=2")
		other.Start()
		s.wantAfter(2*untilPurged, "s", 0, "cy end=2")
	})
}

// The new leader has appended nothing to shard 1, so that shard still lacks its generation-start record.
func TestTombstonesExpireWhileAnotherShardIsIdleAfterALeaderChange(t *testing.T) {
	testkit.Long(t)
	simulateSpreadTable(t, 3, admin.StreamSpec{Durability: "Quorum", Shards: 2}, func(t *testing.T, s *spreadTable) {
		s.write(1, "a=1 b=1")
		idle := s.describe().Shards[1]
		next := s.Members()[0]
		if next.Name == idle.Leader {
			next = s.Members()[1]
		}
		testkit.Must(t, s.entry.Admin().PinLeader(brokertest.Bounded(t), idle.Group, next.Name, ""))
		time.Sleep(5 * time.Second)
		if got := s.describe().Shards[1]; got.Leader != next.Name || got.NextOffset != idle.NextOffset {
			t.Fatalf("move the leader: got %+v, want the leader %s and the next offset %d", got, next.Name, idle.NextOffset)
		}
		s.write(0, "a c end=1")
		s.wantAfter(2*untilPurged, "s", 0, "a end=1")
	})
}

func TestTombstoneStaysForAValueInFlight(t *testing.T) {
	testkit.Long(t)
	simulateSpreadTable(t, 3, admin.StreamSpec{Durability: "Durable", Shards: 2}, func(t *testing.T, s *spreadTable) {
		shards := s.describe().Shards
		s.entry = s.Node(shards[0].Owner)
		s.write(1, "cy")
		time.Sleep(time.Second)
		other := s.Node(shards[1].Owner)
		_, release := other.Disk().Hold(faultfs.OpWrite, func(name string) bool { return brokertest.InStream("s")(name) || strings.Contains(name, "/wal/") })
		defer release()
		done := make(chan error, 1)
		p := &stream.Publish{Records: wire.RecordsOf([]byte("1")), Done: func(r stream.Result) { done <- r.Err }}
		p.Records.Meta = p.Records.Meta.Append(1, wire.Attributes{Keyed: true, Key: []byte("cy")})
		go parts.Of(other.Broker()).Streams.Get(brokertest.Named("s").CatalogName()).Status(1).Shard.Publish(p)
		time.Sleep(10 * time.Millisecond)
		s.write(0, "cy b end=1")
		if time.Sleep(time.Second); len(done) > 0 {
			t.Fatal("publish to the held disk: got a result, want none yet")
		}
		release()
		testkit.Must(t, <-done)
		s.wantAfter(untilPurged, "s", 0, "cy end=1")
	})
}

// The standby never receives the deleted value, so only its source can know that the tombstone is needed.
func TestStandbyKeepsTheTombstonesThatItsSourceKeeps(t *testing.T) {
	simulateSpreadTable(t, 1, admin.StreamSpec{Durability: "Durable", Shards: 2}, func(t *testing.T, s *spreadTable) {
		s.write(1, "cy=1")
		s.write(0, "cy b end=1")
		source, api := s.describe(), s.entry.Admin()
		source.Spec.Name = brokertest.Named("standby")
		standby, err := api.CreateStandby(brokertest.Bounded(t), admin.StandbyRequest{Spec: source.Spec, Source: source.Incarnation, FirstOffsets: []uint64{0, 0}})
		testkit.Must(t, err)
		c := &brokertest.LogCopy{
			T: t, API: api,
			Src: admin.ShardRef{Name: brokertest.Named("s"), Incarnation: source.Incarnation, PageVersion: admin.StoredPages},
			Dst: admin.ShardRef{Name: brokertest.Named("standby"), Incarnation: standby.Incarnation, Epoch: standby.Mirror.Epoch},
		}
		testkit.Must(t, c.CopyAll())
		s.wantAfter(untilPurged, "s", 0, "cy end=1")
		withoutList := c.Bounds(c.Src) // as an earlier release of the mirror sends them
		withoutList.Kept = nil
		testkit.Must(t, api.FollowLog(brokertest.Bounded(t), c.Dst, withoutList))
		s.wantAfter(untilPurged, "standby", 0, "cy b end=1")
		testkit.Must(t, c.CopyAll())
		s.wantAfter(untilPurged, "standby", 0, "cy end=1")

		s.write(1, "cy=2")
		time.Sleep(untilPurged)
		testkit.Must(t, c.CopyAll())
		s.wantAfter(time.Second, "standby", 0, "end=1")
	})
}

func TestSurveyExcludesTheKeysOfOtherPartitionsUntilOneIsMisplaced(t *testing.T) {
	simulateSpreadTable(t, 1, admin.StreamSpec{Durability: "Durable", Shards: 4}, func(t *testing.T, s *spreadTable) {
		var foreign []byte
		for i := range 40 {
			if key := fmt.Append(nil, "k", i); wire.ShardOf(key, true, 4, wire.RoutingMurmur2) == 1 {
				s.write(1, string(key)+"=1")
			} else {
				foreign = key
			}
		}
		var survey compaction.Survey
		for _, want := range []bool{false, true} {
			e := parts.Of(s.entry.Broker()).Streams.Stored(brokertest.Named("s").CatalogName())
			testkit.Must(t, parts.Of(s.entry.Broker()).API.SurveyValues(brokertest.Bounded(t), e, 1, &survey))
			if got := e.Layout().MayHold(1, survey.Facts, foreign); got != want {
				t.Fatalf("survey up to offset %d: got that shard 1 may have %s %t, want %t", survey.Next, foreign, got, want)
			}
			s.write(1, string(foreign)+"=1")
		}
	})
}

func TestTrimmedStreamWithAddedShardsIsCompactedInFormatVersion8(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 1, brokertest.WithHTTP, func(cfg *broker.Config) { cfg.Tuning.FormatVersion = 8 })
		s := &httpSite{t: t, c: c, core: c.Members()[0]}
		s.create("Durable", 1)
		s.postNumbers("k", 0, 1, 1)
		s.growTo(2)
		for _, want := range []bool{false, true} {
			if _, err := s.core.Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Compaction: new(briefTombstones())}); (err == nil) != want {
				t.Fatalf("enable compaction: got %v, want success %t", err, want)
			}
			s.trimFirstShard(1)
		}
	})
}

func TestCompactedStreamGainsShardsOnlyIfItsValuesFitTwice(t *testing.T) {
	spec := admin.StreamSpec{Durability: "Durable", Retention: admin.Retention{MaxBytes: 1 << 20}}
	simulateSpreadTable(t, 1, spec, func(t *testing.T, s *spreadTable) {
		s.write(0, "a="+strings.Repeat("x", 600<<10)+" end=1")
		time.Sleep(keptLifetime)
		change := admin.StreamChange{Shards: new(uint32(4))}
		if _, err := s.entry.Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), change); !strings.Contains(fmt.Sprint(err), "raise the retention size") {
			t.Fatalf("add shards: got %v, want a request for a larger limit", err)
		}
		change.Retention = &admin.Retention{MaxBytes: 2 << 20}
		if st, err := s.entry.Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), change); err != nil || !strings.Contains(fmt.Sprint(st.Warnings), "another copy") {
			t.Errorf("add shards and raise the limit: got %v and the warnings %q, want only a warning about the limit", err, st.Warnings)
		}
	})
}

func TestMovedShardKeepsAndReleasesItsTombstones(t *testing.T) {
	testkit.Long(t)
	simulateSpreadTable(t, 3, admin.StreamSpec{Durability: "Durable", Shards: 2}, func(t *testing.T, s *spreadTable) {
		shards := s.describe().Shards
		s.entry = s.Node(shards[1].Owner)
		s.write(1, "cy=1")
		s.write(0, "cy b end=1")
		s.wantAfter(untilPurged, "s", 0, "cy end=1")
		testkit.Must(t, s.entry.Admin().DrainBroker(brokertest.Bounded(t), shards[0].Owner, ""))
		testkit.Eventually(t, "the move", func() bool {
			time.Sleep(100 * time.Millisecond)
			return s.describe().Shards[0].Owner != shards[0].Owner
		})
		s.write(0, "c end=2")
		s.wantAfter(2*untilPurged, "s", 0, "cy end=2")
		s.write(1, "cy=2")
		s.wantAfter(2*untilPurged, "s", 0, "end=2")
	})
}

func TestKeptTombstoneWaitsForAConsumerGroup(t *testing.T) {
	simulateSpreadTable(t, 1, admin.StreamSpec{Durability: "Durable", Shards: 2}, func(t *testing.T, s *spreadTable) {
		s.write(1, "cy=1")
		s.write(0, "cy end=1")
		s.wantAfter(2*untilPurged, "s", 0, "cy end=1")
		settings := briefTombstones()
		settings.MaxLag = 0
		brokertest.ReplaceCompaction(t, s.entry.Admin(), settings)
		g := s.entry.Client().Group(brokertest.StreamOf("s"), "workers")
		_, _, err := g.CreateWith(t.Context(), client.GroupConfig{Start: new(client.Earliest())})
		testkit.Must(t, err)
		s.write(1, "cy=2")
		deliveries, err := g.Poll(t.Context(), 1, client.PollOptions{MaxRecords: 2})
		testkit.Must(t, err)
		for _, d := range deliveries {
			testkit.Must(t, g.Ack(t.Context(), d))
		}
		s.wantAfter(untilPurged, "s", 1, "cy=2")
		s.wantAfter(2*untilPurged, "s", 0, "cy end=1")
		for _, d := range brokertest.PollFor(t, g, 0, 1) {
			testkit.Must(t, g.Ack(t.Context(), d))
		}
		s.wantAfter(untilPurged, "s", 0, "end=1")
	})
}

func TestTombstoneStaysWhileAShardWithAnOlderValueIsLost(t *testing.T) {
	simulateSpreadTable(t, 3, admin.StreamSpec{Durability: "Durable", Shards: 2}, func(t *testing.T, s *spreadTable) {
		shards := s.describe().Shards
		owner := s.Node(shards[1].Owner)
		s.entry = s.Node(shards[0].Owner)
		s.write(1, "cy=1")
		owner.Stop()
		intact := owner.SnapshotVolume()
		owner.ReplaceVolume()
		owner.Start()
		s.AwaitInSync()
		s.write(0, "cy a=1 a=2 end=1")
		time.Sleep(2 * untilPurged)
		if records := brokertest.CountRecords(brokertest.Bounded(t), t, s.entry, "s", 0); records != 3 {
			t.Errorf("count the records while the other shard is lost: got %d, want the tombstone and 2 values", records)
		}
		owner.RestoreVolume(intact)
		owner.Start()
		s.wantAfter(untilPurged, "s", 0, "cy a=2 end=1")
		s.wantAfter(0, "s", 1, "cy=1")
	})
}
