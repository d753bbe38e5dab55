package clients

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/adminapi"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
	"felix.dev/felix/internal/testkit/simcluster"
)

func (s *httpSite) trimFirstShard(before uint64) {
	s.t.Helper()
	_, err := s.core.Client().Trim(s.t.Context(), brokertest.StreamOf("s"), client.Trim{Before: before})
	testkit.Must(s.t, err)
}

// restoreUpTo replaces the stream with a copy whose shards end at the given offsets. Only shard 0 may have state.
func (s *httpSite) restoreUpTo(ends ...uint64) {
	s.t.Helper()
	t, ctx, backups := s.t, s.t.Context(), adminapi.Backups{Streams: parts.Of(s.core.Broker()).API}
	st, err := s.core.Admin().Stream(ctx, brokertest.Named("s"))
	testkit.Must(t, err)
	request, logs := admin.RestoreRequest{Spec: st.Spec, Source: "backup", ShardHistory: st.ShardHistory}, make([][]byte, len(ends))
	shard := func(i int) admin.ShardRef {
		return admin.ShardRef{Name: brokertest.Named("s"), Incarnation: st.Incarnation, Shard: uint32(i)}
	}
	state, err := backups.ReadState(ctx, shard(0), "")
	testkit.Must(t, err)
	for i, end := range ends {
		var records []seglog.Record
		for next := uint64(0); len(records) == 0 || next < end; next = records[len(records)-1].Next() {
			page, err := backups.ReadLog(ctx, shard(i), next)
			testkit.Must(t, err)
			more, err := logpage.Parse(page.Records)
			if err != nil || len(more) == 0 {
				t.Fatalf("reading shard %d at offset %d: got %d records, %v; want some", i, next, len(more), err)
			}
			records = append(records, more...)
		}
		first := records[0].Base
		request.FirstOffsets, logs[i] = append(request.FirstOffsets, first), logpage.Append(nil, records[:end-first]...)
	}
	testkit.Must(t, s.core.Broker().Admin().DeleteStream(ctx, brokertest.Named("s")))
	st, err = backups.BeginRestore(ctx, request)
	testkit.Must(t, err)
	for i, records := range logs {
		_, err = backups.ImportLog(ctx, shard(i), records)
		testkit.Must(t, err)
	}
	if state.NextOffset <= ends[0] {
		_, err = backups.ImportState(ctx, shard(0), state.Entries)
		testkit.Must(t, err)
	}
	_, err = backups.FinishRestore(ctx, brokertest.Named("s"), admin.FinishRestoreRequest{Incarnation: st.Incarnation, NextOffsets: ends})
	testkit.Must(t, err)
}

func TestReadersPassTheTailOfAShardThatLostItsSeal(t *testing.T) {
	key := keyVisiting(map[uint32]uint32{2: 1})
	for name, tc := range map[string]struct {
		durability string
		lose       func(*httpSite)
		want       []int
	}{
		"restore":         {"Durable", func(s *httpSite) { s.restoreUpTo(4, 1) }, []int{1, 2, 3, 4}},
		"partial restore": {"Durable", func(s *httpSite) { s.restoreUpTo(2, 1) }, []int{1, 3, 4}},
		"restart":         {"Memory", func(s *httpSite) { s.core.Stop(); s.core.Start() }, []int{4}},
	} {
		t.Run(name, func(t *testing.T) {
			eachHTTPSite(t, func(t *testing.T, s *httpSite) {
				s.create(tc.durability, 1)
				if s.postNumbers(key, 0, 3, 1); tc.durability == "Durable" {
					s.trimFirstShard(1) // the shard ends with a control record
				}
				s.growTo(2)
				s.postNumbers(key, 3, 4, 1)
				tc.lose(s)
				time.Sleep(5 * time.Second)
				c := s.at.Client()
				liveFeed, live := s.openFeed("from=latest"), brokertest.SubscribeAll(t, c, client.StreamConfig{})
				s.postNumbers(key, 4, 5, 1)
				liveFeed.expect(t, 4, 5)
				wantPayloads(t, live, "4")
				for filter, keys := range map[string]client.KeyFilter{"format=text": {}, "key=" + key: client.Keys(key)} {
					cfg := client.StreamConfig{SubscribeConfig: client.SubscribeConfig{Start: client.Earliest(), Keys: keys}, ToEnd: true}
					feed, sub := s.openFeed(filter+"&from=earliest"), brokertest.SubscribeAll(t, c, cfg)
					for _, n := range tc.want {
						feed.expect(t, n, n+1)
						wantPayloads(t, sub, fmt.Sprint(n))
					}
					if _, err := sub.Next(brokertest.Bounded(t)); !errors.Is(err, client.ErrEndReached) {
						t.Errorf("after the stored records of %s: got %v, want ErrEndReached", filter, err)
					}
				}
			})
		})
	}
}

func TestReadersFinishAStreamThatWasRestoredToAnEarlierEpoch(t *testing.T) {
	testkit.Long(t)
	key := keyVisiting(map[uint32]uint32{2: 1, 3: 2, 4: 3})
	for name, tc := range map[string]struct {
		ends []uint64
		next int // the number after the restored records
	}{
		"after the additions":     {[]uint64{4, 2, 1}, 6},
		"at the second tails":     {[]uint64{4, 2, 0}, 5},
		"before the second tails": {[]uint64{4, 1, 0}, 4},
		"before the first tail":   {[]uint64{2, 0, 0}, 2},
		"before any record":       {[]uint64{1, 0, 0}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			eachHTTPSite(t, func(t *testing.T, s *httpSite) {
				began := time.Now()
				s.create("Durable", 1)
				s.postNumbers(key, 0, 3, 1)
				s.trimFirstShard(1)
				s.growTo(2)
				s.postNumbers(key, 3, 5, 1)
				s.growTo(3)
				s.postNumbers(key, 5, 6, 1)
				s.restoreUpTo(tc.ends...)
				time.Sleep(5 * time.Second)
				s.wantStored(key, began, 1, tc.next)
				s.postNumbers(key, tc.next, tc.next+1, 1)
				s.growTo(4)
				s.postNumbers(key, tc.next+1, tc.next+2, 1)
				time.Sleep(2 * time.Second)
				s.wantStored(key, began, 1, tc.next+2)
			})
		})
	}
}

// wantStored verifies that each kind of start returns the numbers in [from, to), and that ToEnd then ends.
func (s *httpSite) wantStored(key string, since time.Time, from, to int) {
	s.t.Helper()
	c := s.at.Client()
	for query, cfg := range map[string]client.StreamConfig{
		"from=earliest":                                 {SubscribeConfig: client.SubscribeConfig{Start: client.Earliest()}},
		"from=earliest&key=" + key:                      keyedFrom(client.Earliest(), key),
		"last=20&key=" + key:                            keyedFrom(client.Last(20), key),
		"since=" + since.UTC().Format(time.RFC3339Nano): {Since: since},
	} {
		s.t.Logf("read %s up to record %d", query, to)
		cfg.ToEnd = true
		sub := brokertest.SubscribeAll(s.t, c, cfg)
		for n := from; n < to; n++ {
			wantPayloads(s.t, sub, fmt.Sprint(n))
		}
		if _, err := sub.Next(brokertest.Bounded(s.t)); !errors.Is(err, client.ErrEndReached) {
			s.t.Fatalf("after the stored records of %s: got %v, want ErrEndReached", query, err)
		}
		s.openFeed(query).expect(s.t, from, to)
	}
}

func TestFeedEndsItsHistoryTurnAtABarrier(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 2)
		s.c.Net.SetTCPWindow(64 << 10)
		stays := keyVisiting(map[uint32]uint32{2: 0, 3: 0})
		s.postNumbers(stays, 0, 20, 32<<10)
		s.publish("x") // the history of shard 0 does not end with a match
		s.postNumbers(keyVisiting(map[uint32]uint32{2: 1}), 20, 21, 1)
		feed := s.openFeed("key_prefix=k&from=earliest")
		s.growTo(3)
		s.postNumbers(stays, 21, 22, 1)
		time.Sleep(time.Second)
		feed.expect(t, 0, 22)
	})
}

func TestResumedKeyReadersReportRemovedRecordsOutsideTheChain(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 4)
		s.postNumbers("cy", 0, 1, 1)
		id := s.openFeed("key=cy&from=earliest").expect(t, 0, 1)[0]
		fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), 0, "cy", "removed")
		s.trimFirstShard(1)
		time.Sleep(3 * time.Second)
		cfg := keyedFrom(client.Latest(), "cy")
		cfg.Positions = []uint64{0, 0, 1, 0}
		if _, err := s.at.Client().SubscribeAll(brokertest.Bounded(t), brokertest.StreamOf("s"), cfg); !errors.As(err, new(*client.CursorError)) {
			t.Errorf("resuming at %v: got %v, want a CursorError", cfg.Positions, err)
		}
		feed := s.openFeed("key=cy&from=" + id)
		for _, want := range []string{"start", "gap"} {
			if e, err := feed.Next(); err != nil || e.Type != want {
				t.Fatalf("resuming at %s: got event %q, %v; want %q", id, e.Type, err, want)
			}
		}
	})
}

func TestKeyReadersIgnoreRecordsThatWereRemovedWhileRouted(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		s.postNumbers("cy", 0, 1, 1)
		s.growTo(4)
		s.postNumbers("cy", 1, 2, 1)
		for _, shard := range []uint32{0, 1} { // the key has left shard 0, and was never in shard 1
			s.postNumbers(keyVisiting(map[uint32]uint32{4: shard}), 0, 3, 1)
		}
		c, cfg := s.at.Client(), keyedFrom(client.Earliest(), "cy")
		feed, sub := s.openFeed("key=cy&from=earliest"), brokertest.SubscribeAll(t, c, cfg)
		id := feed.expect(t, 0, 2)[1]
		wantPayloads(t, sub, "0", "1")
		cfg.Positions = sub.Positions()
		for _, shard := range []uint32{0, 1} {
			_, err := s.core.Client().Trim(t.Context(), brokertest.StreamOf("s"), client.Trim{Shard: shard, Before: 3})
			testkit.Must(t, err)
		}
		fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), 1, "cy", "2")
		time.Sleep(3 * time.Second)
		feed.expect(t, 2, 3)
		wantPayloads(t, sub, "2")
		s.openFeed("key=cy&from="+id).expect(t, 2, 3)
		wantPayloads(t, brokertest.SubscribeAll(t, c, cfg), "2")
	})
}

func TestKeyReadersReportARecordThatWasRemovedBeforeTheyWidened(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s, key := laggingSite(t), keyVisiting(map[uint32]uint32{2: 1})
		s.postNumbers(keyVisiting(map[uint32]uint32{2: 0}), 0, 3, 1)
		publisher := s.at.Client() // its broker asks other brokers for the tails
		s.at = s.c.AddRelay("relay", []*simcluster.Node{s.core}, brokertest.WithHTTP).Start()
		cfg, gaps := keyedFrom(client.Latest(), key), make(chan [2]uint64, 8)
		cfg.OnGap = func(from, to uint64) { gaps <- [2]uint64{from, to} }
		feed, c := s.openFeed("key="+key), s.core.Client()
		sub, err := s.at.Client().SubscribeAll(brokertest.Bounded(t), brokertest.StreamOf("s"), cfg)
		testkit.Must(t, err)
		defer sub.Close()
		s.c.Net.Delay("relay", s.core.Name, 200*time.Millisecond, 0)
		fieldtest.Produce(t, publisher, brokertest.StreamOf("s"), 0, key, "removed")
		stored, _, err := c.Read(t.Context(), brokertest.StreamOf("s"), client.ReadConfig{})
		testkit.Must(t, err)
		offset := stored[3].Offset
		s.trimFirstShard(offset + 1)
		time.Sleep(10 * time.Second)
		if len(gaps) != 1 {
			t.Fatalf("SubscribeAll: got %d gaps, want 1", len(gaps))
		}
		if got, want := <-gaps, [2]uint64{offset, offset + 1}; got != want {
			t.Errorf("SubscribeAll: got the gap %v, want %v", got, want)
		}
		for _, want := range []string{`{"shards":2}`, fmt.Sprintf(`{"shard":0,"from":%d,"to":%d}`, offset, offset+1)} {
			if e, err := feed.Next(); err != nil || e.Data != want {
				t.Fatalf("feed: got event %q with %s, %v; want %s", e.Type, e.Data, err, want)
			}
		}
	})
}

func TestKeyReadersConfirmThatTheStreamIsRouted(t *testing.T) {
	testkit.Long(t)
	for _, site := range []string{"relay", "lagging broker"} {
		t.Run(site, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				s, key := laggingSite(t), keyVisiting(map[uint32]uint32{2: 0})
				if site == "relay" {
					s.at = s.c.AddRelay("relay", []*simcluster.Node{s.core}, brokertest.WithHTTP).Start()
					s.openFeed("key=" + key + "&from=earliest")
				} else {
					s.c.Net.Cut(s.core.Name, s.at.Name)
				}
				fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), 1, key, "0")
				cfg := keyedFrom(client.Earliest(), key)
				cfg.ToEnd = true
				wantPayloads(t, brokertest.SubscribeAll(t, s.at.Client(), cfg), "0")
			})
		})
	}
}

func TestKeyFeedNeedsEveryShardUnlessTheRoutingIsConfirmed(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s, key := laggingSite(t), keyVisiting(map[uint32]uint32{2: 1})
		s.c.Net.Cut(s.core.Name, s.at.Name)
		fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), 0, key, "0")
		s.wantUnavailable("key="+key+"&from=earliest", "shard 0: ")
	})
}

func TestKeyReadersIgnoreTheShardOfADeadMetadataLeader(t *testing.T) {
	testkit.Long(t)
	for name, read := range map[string]func(s *httpSite, key string){
		"HTTP": func(s *httpSite, key string) { s.openFeed("last=5&key="+key).expect(s.t, 0, 1) },
		"Go": func(s *httpSite, key string) {
			wantPayloads(s.t, brokertest.SubscribeAll(s.t, s.at.Client(), keyedFrom(client.Earliest(), key)), "0")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := simcluster.Start(t, 3, brokertest.WithHTTP)
				status, err := c.Members()[0].Admin().ClusterStatus(t.Context())
				testkit.Must(t, err)
				s := &httpSite{t: t, c: c, core: c.Node(status.Leader)}
				s.create("Durable", 3)
				st, err := s.core.Admin().Stream(t.Context(), brokertest.Named("s"))
				testkit.Must(t, err)
				shard := slices.IndexFunc(st.Shards, func(sh admin.Shard) bool { return sh.Owner != status.Leader })
				key := keyVisiting(map[uint32]uint32{3: uint32(shard)})
				s.postNumbers(key, 0, 1, 1)
				s.at = c.Node(st.Shards[shard].Owner)
				s.core.Kill()
				read(s, key)
			})
		})
	}
}

func TestStartAtATimeIgnoresAnIdleTrimmedShard(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		s.postNumbers("cy", 0, 2, 1)
		s.trimFirstShard(1)
		s.growTo(4)
		s.postNumbers("cy", 2, 3, 1)
		time.Sleep(2 * time.Second)
		since := time.Now().Add(-time.Second)
		s.postNumbers("cy", 3, 4, 1)
		s.openFeed("since="+since.UTC().Format(time.RFC3339Nano)).expect(t, 3, 4)
		wantPayloads(t, brokertest.SubscribeAll(t, s.at.Client(), client.StreamConfig{Since: since}), "3")
	})
}
