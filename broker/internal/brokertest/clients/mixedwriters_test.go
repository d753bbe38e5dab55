package clients

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
	"felix.dev/felix/internal/testkit/simcluster"
)

// produceLike stores a record as a Kafka producer with the given hash and shard count does.
func (s *httpSite) produceLike(hash wire.Routing, shards uint32, key string, n int) {
	time.Sleep(time.Millisecond)
	fieldtest.Produce(s.t, s.core.Client(), brokertest.StreamOf("s"), wire.ShardOf([]byte(key), true, shards, hash), key, fmt.Sprint(n))
	time.Sleep(time.Millisecond)
}

// disputedKey returns a key that modulo routing sends to shard 0 of 4, and CRC32 to shard 3.
func disputedKey() string {
	for i := 0; ; i++ {
		if key := fmt.Append(nil, "k", i); wire.ShardOf(key, true, 4, wire.RoutingModulo) == 0 && wire.ShardOf(key, true, 4, wire.RoutingCRC32) == 3 {
			return string(key)
		}
	}
}

// replayWithGaps returns the payloads of a replay in Go, the number of gaps and the number of shards that it opened.
func (s *httpSite) replayWithGaps(cfg client.StreamConfig) (got string, gaps, opened int) {
	s.t.Helper()
	cfg.ToEnd, cfg.OnGap, cfg.OnShardOpened = true, func(_, _ uint64) { gaps++ }, func(uint32, uint64, uint64) { opened++ }
	sub, err := s.at.Client().SubscribeAll(brokertest.Bounded(s.t), brokertest.StreamOf("s"), cfg)
	testkit.Must(s.t, err)
	defer func() { _ = sub.Close() }()
	for {
		e, err := sub.Next(brokertest.Bounded(s.t))
		if errors.Is(err, client.ErrEndReached) {
			return got, gaps, opened
		}
		testkit.Must(s.t, err)
		got += string(e.Payload)
	}
}

// wantKeyReplay reads one key in Go and over HTTP, from its last n records or, if n is 0, from the earliest.
func (s *httpSite) wantKeyReplay(key string, n uint32, want string, wantGaps int) {
	s.t.Helper()
	start, parameter, value := client.Earliest(), "from", "earliest"
	if n > 0 {
		start, parameter, value = client.Last(n), "last", fmt.Sprint(n)
	}
	if got, gaps, _ := s.replayWithGaps(keyedFrom(start, key)); got != want || gaps != wantGaps {
		s.t.Errorf("replay %s %s in Go: got %q and %d gaps, want %q and %d", parameter, value, got, gaps, want, wantGaps)
	}
	got, _ := s.follow("key="+key+"&"+parameter, value, len(want))
	if !strings.HasSuffix(got, want[len(want)-1:]) || wantGaps == 0 && got != want || strings.Count(got, "{") != wantGaps {
		s.t.Errorf("replay %s %s over HTTP: got %q, want %q and %d gaps", parameter, value, got, want, wantGaps)
	}
}

func TestKeyWithTwoKindsOfWriterIsReplayedInOrder(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		key := disputedKey()
		s.create("Durable", 4)
		s.check("GET "+streamURL+"records?shard=0", "", 200, "") // a relay now has a layout that the writes outdate
		for n := 1; n < 5; n += 2 {
			s.produceLike(wire.RoutingCRC32, 4, key, n)
			s.postNumbers(key, n+1, n+2, 1)
		}
		s.wantReplay(strings.Split("1234", ""))
		s.wantKeyReplay(key, 0, "1234", 0)
		s.wantKeyReplay(key, 1, "4", 0)
		if got := s.streamInfo().KeyWarning; !strings.Contains(got, "ordered groups") {
			t.Errorf("describe: got the warning %q, want one about ordered groups", got)
		}
	})
}

func TestKeyedSubscriberOpensOneShardForEachHash(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Memory", 16)
		live := brokertest.SubscribeAll(t, s.at.Client(), keyedFrom(client.Latest(), "ann"))
		for i, hash := range []wire.Routing{wire.RoutingMurmur2, wire.RoutingCRC32} {
			s.produceLike(hash, 16, "ann", i)
			wantPayloads(t, live, fmt.Sprint(i))
			if got, _, opened := s.replayWithGaps(keyedFrom(client.Earliest(), "ann")); got != "01"[:i+1] || opened != i+2 {
				t.Errorf("replay after %s: got %q from %d shards, want %q from %d", hash, got, opened, "01"[:i+1], i+2)
			}
			if st, want := s.streamInfo(), []string{"modulo", "murmur2", "crc32"}[:i+2]; !slices.Equal(st.KeyHashes, want) || (st.KeyWarning != "") != (i > 0) {
				t.Errorf("describe after %s: got %v and the warning %q, want %v and a warning only for two writers", hash, st.KeyHashes, st.KeyWarning, want)
			}
		}
	})
}

func TestRemovedSuccessorOfAMovedKeyIsAGap(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		key := keyVisiting(map[uint32]uint32{2: 1})
		s.create("Durable", 1)
		s.postNumbers(key, 0, 1, 1)
		s.growTo(2)
		s.postNumbers(key, 1, 4, 1)
		_, err := s.core.Client().Trim(t.Context(), brokertest.StreamOf("s"), client.Trim{Shard: 1, Before: 2})
		testkit.Must(t, err)
		s.wantKeyReplay(key, 0, "03", 1)
		s.wantKeyReplay(key, 2, "03", 1)
		s.wantKeyReplay(key, 1, "3", 0)
		s.trimFirstShard(1)
		time.Sleep(time.Minute)
		s.wantKeyReplay(key, 0, "3", 0)
	})
}

func TestRemovedWriteOfAnotherHashIsAGap(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		key := disputedKey()
		s.create("Durable", 4)
		s.produceLike(wire.RoutingCRC32, 4, key, 1)
		s.postNumbers(key, 2, 3, 1)
		s.trimFirstShard(1)
		s.wantKeyReplay(key, 0, "1", 1)
		s.wantKeyReplay(key, 1, "1", 1)
		s.publish("x") // shard 0 now retains everything since this record
		s.produceLike(wire.RoutingCRC32, 4, key, 3)
		s.wantKeyReplay(key, 1, "3", 0)
	})
}

func TestAddingShardsWarnsOfKafkaProducers(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newHTTPSite(t)
		s.create("Durable", 1)
		s.produceLike(wire.RoutingCRC32, 1, "k", 1)
		st, err := s.core.Admin().UpdateStream(t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(4))})
		if got := strings.Join(st.Warnings, ";"); err != nil || !strings.Contains(got, "crc32 for librdkafka") {
			t.Errorf("add shards: got the warnings %q and error %v, want one that names the routings", got, err)
		}
	})
}

func TestNativePublishNeedsNoMetadataLeaderAfterAKafkaProducer(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, key := simcluster.Start(t, 3, brokertest.WithHTTP), disputedKey()
		s := &httpSite{t: t, c: c, core: c.Members()[0]}
		s.create("Durable", 4)
		s.produceLike(wire.RoutingCRC32, 4, key, 1)
		time.Sleep(time.Second)
		s.core = c.Node(s.streamInfo().Shards[0].Owner)
		for _, n := range c.Members() {
			if n != s.core {
				c.Net.Cut(s.core.Name, n.Name)
			}
		}
		s.postNumbers(key, 2, 3, 1)
		c.Net.HealAll()
		time.Sleep(10 * time.Second)
		if s.at = s.core; s.streamInfo().KeyWarning == "" {
			t.Error("describe after the outage: got no warning, want one about the two hashes")
		}
		s.wantKeyReplay(key, 0, "12", 0)
	})
}

func TestMergedReplayDoesNotBlockThePublishersOfAnotherShard(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const stored, live, width = 100, 150, 128 << 10
		s := &httpSite{c: brokertest.NewCluster(t)}
		s.core = s.c.AddStandalone("core", brokertest.WithHTTP).Start()
		brokertest.CreateStream(t, s.core, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Shards: 2, Queue: admin.Queue{Entries: 8, OnFull: "Block"}})
		c := s.core.Client()
		produce := func(shard uint32, from, to int) {
			for i := from; i < to; i++ {
				fieldtest.Produce(t, c, brokertest.StreamOf("s"), shard, "k", fmt.Sprintf("%-*d", width, i))
			}
		}
		produce(0, 0, stored)
		brokertest.HTTPRequest(t, s.c, s.core, "GET", "events?from=earliest", "", "")
		sub := brokertest.SubscribeAll(t, s.core.Client(), client.StreamConfig{SubscribeConfig: client.SubscribeConfig{Start: client.Earliest()}})
		produce(1, stored, stored+live)
		for i := range stored + live {
			if e, err := sub.Next(brokertest.Bounded(t)); err != nil || strings.TrimSpace(string(e.Payload)) != fmt.Sprint(i) {
				t.Fatalf("replay: got %.8q and error %v, want %d", e.Payload, err, i)
			}
		}
	})
}

func TestCopyReportsAHoleBeforeItsFirstOffset(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		source, key := s.addSource("Durable"), keyVisiting(map[uint32]uint32{2: 1})
		source.postNumbers(key, 0, 1, 1)
		source.growTo(2)
		source.postNumbers(key, 1, 4, 1)
		_, err := source.core.Client().Trim(t.Context(), brokertest.StreamOf("s"), client.Trim{Shard: 1, Before: 2})
		testkit.Must(t, err)
		s.createStandbyOf(source, "Durable")
		s.copyFrom(source, 0, 1)
		s.wantKeyReplay(key, 0, "03", 1)
	})
}

func TestShardAddedAfterARestoreHasNoHole(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		key := keyVisiting(map[uint32]uint32{2: 1})
		s.create("Durable", 1)
		s.postNumbers(key, 0, 1, 1)
		s.restoreUpTo(1)
		s.growTo(2)
		s.postNumbers(key, 1, 2, 1)
		s.wantKeyReplay(key, 0, "01", 0)
	})
}

func TestShardAddedToThePromotedCopyOfARestoredStreamHasNoHole(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		source, key := s.addSource("Durable"), keyVisiting(map[uint32]uint32{2: 1})
		source.postNumbers(key, 0, 1, 1)
		source.restoreUpTo(1)
		source.postNumbers(key, 1, 2, 1)
		s.createStandbyOf(source, "Durable")
		s.switchFrom(source)
		s.growTo(2)
		s.postNumbers(key, 2, 3, 1)
		s.wantKeyReplay(key, 0, "012", 0)
	})
}
