package storage

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
)

// sparseStream is a compacted stream on a standalone broker. Each payload is its record's offset.
type sparseStream struct {
	*simcluster.Cluster

	t      *testing.T
	core   *simcluster.Node
	writer *client.Client
	keys   []string // by offset
}

func purgingCompaction(enabled bool) admin.Compaction {
	return admin.Compaction{Enabled: enabled, MaxLag: admin.Duration(time.Second), TombstoneLifetime: admin.Duration(time.Second)}
}

func (s *sparseStream) setCompaction(enabled bool) {
	s.t.Helper()
	brokertest.ReplaceCompaction(s.t, s.core.Admin(), purgingCompaction(enabled))
}

func simulateSparseStream(t *testing.T, test func(*testing.T, *sparseStream)) {
	simulateKeyedStream(t, true, test)
}

// simulateEitherSetting runs a test on a stream that is created with compaction, and on one that is created without.
func simulateEitherSetting(t *testing.T, test func(t *testing.T, s *sparseStream, enabled bool)) {
	t.Parallel()
	for _, enabled := range []bool{true, false} {
		t.Run(fmt.Sprint("enabled=", enabled), func(t *testing.T) {
			simulateKeyedStream(t, enabled, func(t *testing.T, s *sparseStream) { test(t, s, enabled) })
		})
	}
}

func simulateKeyedStream(t *testing.T, compacted bool, test func(*testing.T, *sparseStream)) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := &sparseStream{Cluster: brokertest.NewCluster(t), t: t}
		s.core = s.AddStandalone("core", brokertest.WithHTTP).Start()
		brokertest.CreateStream(t, s.core, admin.StreamSpec{Name: brokertest.Named("s"), Compaction: purgingCompaction(compacted)})
		s.writer = s.core.Client()
		test(t, s)
	})
}

func (s *sparseStream) publish(keys ...string) {
	s.t.Helper()
	for _, key := range keys {
		_, err := s.writer.Publish(s.t.Context(), brokertest.StreamOf("s"), client.Message{Key: []byte(key), Payload: fmt.Append(nil, len(s.keys))})
		testkit.Must(s.t, err)
		s.keys = append(s.keys, key)
	}
}

// survivors returns the last offset of each key, from the given offset on.
func (s *sparseStream) survivors(from uint64) (offsets []uint64) {
	for i := from; i < uint64(len(s.keys)); i++ {
		if !slices.Contains(s.keys[i+1:], s.keys[i]) {
			offsets = append(offsets, i)
		}
	}
	return offsets
}

func (s *sparseStream) read(c *client.Client, cfg client.ReadConfig) (offsets []uint64) {
	s.t.Helper()
	events, _, err := c.Read(s.t.Context(), brokertest.StreamOf("s"), cfg)
	testkit.Must(s.t, err)
	for _, e := range events {
		offsets = append(offsets, e.Offset)
	}
	return offsets
}

func (s *sparseStream) awaitOffsets(want ...uint64) {
	s.t.Helper()
	for range 120 {
		if time.Sleep(time.Second); slices.Equal(s.read(s.writer, client.ReadConfig{}), want) {
			break
		}
	}
	s.want("read after compaction", s.read(s.writer, client.ReadConfig{}), want)
}

func (s *sparseStream) want(op string, got, want []uint64) {
	s.t.Helper()
	if !slices.Equal(got, want) {
		s.t.Fatalf("%s = %v, want %v", op, got, want)
	}
}

func (s *sparseStream) wantEvents(sub *client.Subscription, want ...uint64) {
	s.t.Helper()
	for _, offset := range want {
		if e, err := sub.Next(brokertest.Bounded(s.t)); err != nil || e.Offset != offset || string(e.Payload) != fmt.Sprint(offset) || e.Gap != 0 {
			s.t.Fatalf("subscription from %d = %+v, %v; want offset %d without a gap", sub.StartOffset(), e, err, offset)
		}
	}
}

func (s *sparseStream) subscribe(c *client.Client, cfg client.SubscribeConfig, want ...uint64) *client.Subscription {
	s.t.Helper()
	cfg.NoReconnect = true
	sub, err := c.Subscribe(s.t.Context(), brokertest.StreamOf("s"), cfg)
	testkit.Must(s.t, err)
	s.wantEvents(sub, want...)
	return sub
}

func (s *sparseStream) checkHTTP(n *simcluster.Node, from uint64) {
	s.t.Helper()
	var paged, fed []uint64
	for next := from; next < uint64(len(s.keys)); {
		var page struct {
			Records []struct{ Offset uint64 }
			Next    uint64
		}
		if err := json.NewDecoder(brokertest.HTTPRequest(s.t, s.Cluster, n, "GET", fmt.Sprint("records?limit=7&from=", next), "", "")).Decode(&page); err != nil || page.Next <= next {
			s.t.Fatalf("%s: page at %d = %+v, %v; want progress", n.Name, next, page, err)
		}
		for _, r := range page.Records {
			paged = append(paged, r.Offset)
		}
		next = page.Next
	}
	s.want(fmt.Sprint(n.Name, ": pages from ", from), paged, s.survivors(from))
	for events := ssetest.NewReader(brokertest.HTTPRequest(s.t, s.Cluster, n, "GET", fmt.Sprint("events?from=", from), "", "")); len(fed) < len(paged); {
		e, err := events.Next()
		if offset, parseErr := strconv.ParseUint(e.Data, 10, 64); parseErr == nil {
			fed = append(fed, offset)
		} else if e.Type != "start" {
			s.t.Fatalf("%s: feed from %d = %+v, %v; want a record", n.Name, from, e, err)
		}
	}
	s.want(fmt.Sprint(n.Name, ": feed from ", from), fed, paged)
}

func TestReadersSkipCompactedOffsets(t *testing.T) {
	testkit.Long(t)
	simulateSparseStream(t, func(t *testing.T, s *sparseStream) {
		var times []time.Time
		for rng := rand.New(rand.NewPCG(testkit.Seed(t), 0)); len(times) < 150; time.Sleep(time.Millisecond) {
			times = append(times, time.Now())
			s.publish(fmt.Sprint("key/", rng.IntN(30)))
		}
		s.publish("key/last")
		all := s.survivors(0)
		s.awaitOffsets(all...)
		near := s.AddRelay("near", []*simcluster.Node{s.core}, brokertest.WithHTTP).Start()
		for _, n := range []*simcluster.Node{s.AddRelay("far", []*simcluster.Node{near}, brokertest.WithHTTP).Start(), near, s.core} {
			c := n.Client()
			s.subscribe(c, client.SubscribeConfig{Start: client.Earliest()}, all...).Close()
			for from := uint64(1); from < 150; from += 21 {
				want, op := s.survivors(from), fmt.Sprintf("%s, from %d: ", n.Name, from)
				key, last := client.Keys(s.keys[want[0]]), uint32(len(want))
				s.subscribe(c, client.SubscribeConfig{Start: client.At(from), Metadata: from%2 == 0}, want...).Close()
				s.subscribe(c, client.SubscribeConfig{Start: client.Last(last)}, want...).Close()
				s.subscribe(c, client.SubscribeConfig{Start: client.Last(3), Keys: key}, want[0]).Close()
				s.subscribe(c, client.SubscribeConfig{Start: client.At(from), Keys: key}, want[0]).Close()
				s.want(op+"read", s.read(c, client.ReadConfig{From: from}), want)
				s.want(op+"read of removed offsets", s.read(c, client.ReadConfig{From: from, End: want[0]}), nil)
				s.want(op+"read of the last records", s.read(c, client.ReadConfig{Last: last}), want)
				s.want(op+"read by key", s.read(c, client.ReadConfig{Keys: key}), want[:1])
				offset, _, err := c.OffsetForTime(t.Context(), brokertest.StreamOf("s"), 0, times[from])
				testkit.Must(t, err)
				s.want(op+"offset for time", []uint64{offset}, want[:1])
				s.checkHTTP(n, from)
			}
		}
	})
}

func TestGroupsCountReplacedRecordsWithoutASignal(t *testing.T) {
	simulateSparseStream(t, func(t *testing.T, s *sparseStream) {
		ctx := t.Context()
		s.publish("a", "b", "c", "a", "kept", "a")
		groups, held := map[bool]*client.Group{}, map[bool][]client.Delivery{}
		for _, ordered := range []bool{false, true} {
			groups[ordered] = s.writer.Group(brokertest.StreamOf("s"), fmt.Sprint("ordered-", ordered))
			_, _, err := groups[ordered].CreateWith(ctx, client.GroupConfig{Ordered: ordered, Start: new(client.Earliest())})
			testkit.Must(t, err)
			held[ordered] = brokertest.PollFor(t, groups[ordered], 0, 1, 2)
		}
		s.publish("b", "a", "b", "c", "last")
		s.awaitOffsets(4, 7, 8, 9, 10)
		for ordered, g := range groups {
			testkit.Must(t, g.Nack(ctx, held[ordered][0], 0))
			testkit.Must(t, g.Ack(ctx, held[ordered][1]))
			testkit.Must(t, g.DeadLetter(ctx, held[ordered][2]))
			var got []uint64
			for range 5 {
				deliveries, err := g.Poll(ctx, 0, client.PollOptions{MaxRecords: 10, Wait: time.Second})
				testkit.Must(t, err)
				for _, d := range deliveries {
					if got = append(got, d.Offset); d.Lost != 0 {
						t.Errorf("ordered %t: lost before offset %d = %d, want 0", ordered, d.Offset, d.Lost)
					}
					testkit.Must(t, g.Ack(ctx, d))
				}
			}
			if info, err := g.Describe(ctx, 0); err != nil || info.Lost != 4 { // the rejected record, and offsets 3, 5 and 6
				t.Errorf("describe with ordered %t: got %+v, %v; want 4 lost", ordered, info, err)
			}
			slices.Sort(got)
			s.want(fmt.Sprint("deliveries, ordered ", ordered), got, s.survivors(0))
		}
		if list, err := s.core.Admin().ConsumerGroups(ctx, admin.ConsumerGroupQuery{}); err != nil || list.Lag != 0 {
			t.Errorf("groups = %+v, %v; want no lag", list, err)
		}
	})
}

func TestRelayDropsValueWhoseTombstoneItMissed(t *testing.T) {
	testkit.Long(t)
	simulateEitherSetting(t, func(t *testing.T, s *sparseStream, enabled bool) {
		relay := s.AddRelay("relay", []*simcluster.Node{s.core}).Start()
		relayed, far := relay.Client(), s.AddRelay("far", []*simcluster.Node{relay}).Start().Client()
		s.publish("deleted", "kept")
		live := map[*client.Client]*client.Subscription{}
		for _, c := range []*client.Client{relayed, far} {
			sub, err := c.Subscribe(t.Context(), brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
			testkit.Must(t, err)
			s.wantEvents(sub, 0, 1)
			live[c] = sub
		}
		s.Net.Cut("core", "relay")
		time.Sleep(time.Minute) // the feed's connection times out
		s.remove("deleted")
		s.publish("last")
		s.setCompaction(true)
		s.awaitOffsets(1, 3)
		s.setCompaction(enabled)
		s.Net.HealAll()
		for _, c := range []*client.Client{far, relayed} {
			_, err := live[c].Next(brokertest.Bounded(t))
			wantPurged(t, "next", err)
			s.subscribe(c, client.SubscribeConfig{Start: client.Earliest()}, 1, 3)
		}
	})
}

// The subscriber's last record is missing from the restored stream, which must not count as a different history.
func TestSubscriberResumesInRestoredCompactedStream(t *testing.T) {
	simulateEitherSetting(t, func(t *testing.T, s *sparseStream, enabled bool) {
		ctx := t.Context()
		s.publish("kept", "replaced")
		sub, err := s.core.Client().Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.At(1)})
		testkit.Must(t, err)
		s.wantEvents(sub, 1)
		s.core.Stop()
		s.writer = s.core.Start().Client()
		s.publish("replaced", "last")
		s.setCompaction(true)
		s.awaitOffsets(0, 2, 3)
		s.setCompaction(enabled)
		original, err := s.core.Admin().Stream(ctx, brokertest.Named("s"))
		testkit.Must(t, err)
		shard := admin.ShardRef{Name: brokertest.Named("s"), Incarnation: original.Incarnation, PageVersion: admin.StoredPages}
		backup, err := s.core.Admin().ReadLog(ctx, shard, 0)
		testkit.Must(t, err)
		s.core.Stop()
		s.core.ReplaceVolume()
		api := s.core.Start().Admin()
		restored, err := api.BeginRestore(ctx, admin.RestoreRequest{Spec: original.Spec, Source: "backup", FirstOffsets: []uint64{0}})
		testkit.Must(t, err)
		shard.Incarnation = restored.Incarnation
		_, err = api.ImportLog(ctx, shard, backup.Records)
		testkit.Must(t, err)
		_, err = api.FinishRestore(ctx, brokertest.Named("s"), admin.FinishRestoreRequest{Incarnation: restored.Incarnation, NextOffsets: []uint64{4}})
		testkit.Must(t, err)
		s.wantEvents(sub, 2, 3)
	})
}
