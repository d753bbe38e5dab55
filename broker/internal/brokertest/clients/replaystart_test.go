package clients

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
	"felix.dev/felix/internal/testkit/simcluster"
)

// createBeforeCompaction creates a compacted stream of two shards, whose records stay until compactNow.
func (s *httpSite) createBeforeCompaction() {
	later := admin.Compaction{Enabled: true, MinLag: admin.Duration(time.Hour)}
	brokertest.CreateStream(s.t, s.core, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Shards: 2, Compaction: later})
}

// compactNow waits until the broker has compacted every record of shard 0.
func (s *httpSite) compactNow() {
	s.t.Helper()
	change := admin.StreamChange{Compaction: new(brokertest.EagerCompaction()), If: admin.StreamCondition{Compaction: new(s.streamInfo().Spec.Compaction)}}
	_, err := s.core.Admin().UpdateStream(s.t.Context(), brokertest.Named("s"), change)
	testkit.Must(s.t, err)
	shard := brokertest.CleanedShard(s.core.Broker())
	testkit.Eventually(s.t, "shard 0 is compacted", func() bool { return shard.Cleaned()+1 >= shard.Mark() })
}

// wantReplaySince reads the stream from a time, in Go and over HTTP.
func (s *httpSite) wantReplaySince(since time.Time, want string, wantGaps int) {
	s.t.Helper()
	if got, _ := s.follow("since", since.UTC().Format(time.RFC3339Nano), len(want)); strings.Count(got, "{") != wantGaps || !strings.HasSuffix(got, want) {
		s.t.Errorf("replay over HTTP: got %q, want %q after %d gaps", got, want, wantGaps)
	}
	if got, gaps, _ := s.replayWithGaps(client.StreamConfig{Since: since}); got != want || gaps != wantGaps {
		s.t.Errorf("replay in Go: got %q and %d gaps, want %q and %d", got, gaps, want, wantGaps)
	}
}

// Only the standby still has the write 1. A replay that delivered it would lack the write 2 of the same key.
func TestLocatedReplayResumesAtItsStartOnALessCompactedCopy(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newHTTPSite(t, brokertest.WithHTTP)
		source := s.addSource("Durable")
		source.growTo(2)
		source.produceInTurn(1, 0, 1)
		since := time.Now().UTC()
		for i, key := range []string{"ka", "kb"} {
			fieldtest.Produce(t, source.core.Client(), brokertest.StreamOf("s"), 1, key, fmt.Sprint(3+i))
			time.Sleep(time.Millisecond)
		}
		source.produceInTurn(5, 0)
		s.compactAfterCopy(source)
		s.c.Net.Delay(source.core.Name, simcluster.ClientHost, 10*time.Millisecond, 0)

		keys := client.KeyPrefixes("k")
		for query, cfg := range map[string]client.StreamConfig{
			"since=" + since.Format(time.RFC3339Nano): {SubscribeConfig: client.SubscribeConfig{Keys: keys}, Since: since},
			"last=2": {SubscribeConfig: client.SubscribeConfig{Keys: keys, Start: client.Last(2)}},
		} {
			start, err := source.openFeed("key_prefix=k&" + query).Next()
			testkit.Must(t, err)
			overHTTP, _ := s.follow("key_prefix=k&from", start.ID, 3)
			cp := brokertest.SubscribeAll(t, source.at.Client(), cfg).Checkpoint()
			inGo, gaps, _ := s.replayWithGaps(client.StreamConfig{SubscribeConfig: client.SubscribeConfig{Keys: keys, Checkpoint: cp}})
			if inGo != "345" || gaps != 0 || overHTTP != "345" {
				t.Errorf("resume %s: got %q and %d gaps in Go, and %q over HTTP; want 345 and no gap", query, inGo, gaps, overHTTP)
			}
		}
	})
}

func TestReplaySinceATimeReportsOnlyTrimmedRecordsAsAGap(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		s.createBeforeCompaction()
		since := time.Now()
		s.produceInTurn(1, 0, 0, 0, 1)
		s.compactNow()
		s.wantReplaySince(since, "34", 0)
		s.trimFirstShard(1)
		s.wantReplaySince(since, "34", 1)
	})
}

// The search of shard 0 finds the writes 3 to 6, and compaction removes 5 before it is read. A replay that took the
// other three for all matches would deliver the write 1 of shard 1, but not the write 2 of the same key.
func TestLastNoticesAMatchThatIsCompactedAfterTheSearch(t *testing.T) {
	t.Parallel()
	for name, first := range map[string]func(*httpSite) string{
		"Go": func(s *httpSite) string {
			cfg := client.SubscribeConfig{Start: client.Last(4), Keys: client.KeyPrefixes("k")}
			e, err := brokertest.SubscribeAll(s.t, s.at.Client(), client.StreamConfig{SubscribeConfig: cfg}).Next(brokertest.Bounded(s.t))
			testkit.Must(s.t, err)
			return string(e.Payload)
		},
		"HTTP": func(s *httpSite) string {
			got, _ := s.follow("key_prefix=k&last", "4", 1)
			return got
		},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				s := newHTTPSite(t, brokertest.WithHTTP, func(cfg *broker.Config) { cfg.Tuning.CompactionInterval = 50 * time.Millisecond })
				s.at = s.c.AddRelay("relay", []*simcluster.Node{s.core}, brokertest.WithHTTP, func(cfg *broker.Config) { cfg.Relay.Backfill = 1 }).Start()
				s.createBeforeCompaction()
				s.produceInTurn(1, 1, 0)
				for i, key := range []string{"ka", "kb", "kc", "kc"} { // the large values delay the read of the others
					fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), 0, key, fmt.Sprintf("%-*d", []int{600 << 10, 1}[i/2], 3+i))
				}
				s.openFeed("from=latest")
				s.c.Net.Delay("core", "relay", 50*time.Millisecond, 0)
				compacted := make(chan struct{})
				defer func() { <-compacted }()
				go func() {
					defer close(compacted)
					shard := brokertest.CleanedShard(s.core.Broker())
					testkit.Eventually(t, "the relay feeds and searches shard 0", func() bool { return len(shard.Subscriptions()) == 2 })
					s.c.Net.Cut("core", "relay")
					defer s.c.Net.Heal("core", "relay")
					s.compactNow()
				}()
				if got := first(s); got != "2" {
					t.Errorf("first record: got %.8q, want 2", got)
				}
			})
		})
	}
}

// subscribersSince has functions that subscribe at a time, or else at the latest records, and return a function that reads
// the first record.
var subscribersSince = map[string]func(*httpSite, time.Time) func() (string, error){
	"SubscribeSince": func(s *httpSite, since time.Time) func() (string, error) {
		sub, err := s.at.Client().SubscribeSince(brokertest.Bounded(s.t), brokertest.StreamOf("s"), since, client.SubscribeConfig{})
		testkit.Must(s.t, err)
		return func() (string, error) {
			defer func() { _ = sub.Close() }()
			e, err := sub.Next(brokertest.Bounded(s.t))
			return string(e.Payload), err
		}
	},
	"SubscribeAll": func(s *httpSite, since time.Time) func() (string, error) {
		sub := brokertest.SubscribeAll(s.t, s.at.Client(), client.StreamConfig{Since: since})
		return func() (string, error) {
			e, err := sub.Next(brokertest.Bounded(s.t))
			return string(e.Payload), err
		}
	},
	"HTTP": func(s *httpSite, since time.Time) func() (string, error) {
		query := "from=latest"
		if !since.IsZero() {
			query = "since=" + since.Format(time.RFC3339Nano)
		}
		feed := s.openFeed(query)
		_, err := feed.Next()
		testkit.Must(s.t, err)
		return func() (string, error) {
			e, err := feed.Next()
			return e.Data, err
		}
	},
}

// The write 3 is older than the time, and is still in flight to the relay when the replay starts.
func TestReplaySinceATimeSkipsOlderRecordsThatARelayLacks(t *testing.T) {
	t.Parallel()
	for name, open := range subscribersSince {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				s := newHTTPSite(t, brokertest.WithHTTP)
				s.at = s.c.AddRelay("relay", []*simcluster.Node{s.core}, brokertest.WithHTTP).Start()
				s.create("Durable", 2)
				s.produceInTurn(1, 0, 1)
				s.openFeed("from=earliest").expect(t, 1, 3)
				s.c.Net.Delay("core", "relay", 50*time.Millisecond, 0)
				for range 4 { // the large records delay the write 3 for several round trips
					fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), 0, "k", fmt.Sprintf("%-*d", 600<<10, 0))
				}
				s.produceInTurn(3, 0)
				first := open(s, time.Now().UTC())
				s.produceInTurn(4, 0)
				if got, err := first(); err != nil || got != "4" {
					t.Errorf("first record: got %.8q and error %v, want 4", got, err)
				}
			})
		})
	}
}

// The standby has every event, but not the control record of the trim.
func TestReplaySinceATimeStartsBeforeTrailingControlRecords(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		standby, source := newStandbySites(t)
		source.produceInTurn(1, 0, 0)
		standby.copyFrom(source, 0)
		source.trimFirstShard(1)
		sub, err := source.core.Client().SubscribeSince(brokertest.Bounded(t), brokertest.StreamOf("s"), time.Now(), client.SubscribeConfig{})
		testkit.Must(t, err)
		cfg := client.SubscribeConfig{Checkpoint: sub.Checkpoint()}
		_ = sub.Close()

		standby.forcePromotion()
		standby.produceInTurn(3, 0)
		if got, gaps, _ := standby.replayWithGaps(client.StreamConfig{SubscribeConfig: cfg}); got != "3" || gaps != 0 {
			t.Errorf("resume at the promoted standby: got %q and %d gaps, want 3 and no gap", got, gaps)
		}
	})
}

// The relay knows of the added shard before it has the write 1. A subscriber that received that write would miss the
// write 2, which is below the end of the key's new shard.
func TestLatestStartsAfterASealThatARelayHasNotReached(t *testing.T) {
	t.Parallel()
	for name, open := range subscribersSince {
		if name == "SubscribeSince" { // it reads one shard
			continue
		}
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				c := simcluster.Start(t, 3, brokertest.WithHTTP)
				s, key := &httpSite{t: t, c: c, core: c.Members()[0]}, keyVisiting(map[uint32]uint32{2: 1})
				s.create("Durable", 1)
				owner := c.Node(s.streamInfo().Shards[0].Owner)
				others := slices.DeleteFunc(c.Members(), func(n *simcluster.Node) bool { return n == owner })
				s.at = c.AddRelay("relay", others, brokertest.WithHTTP).Start()
				s.postNumbers(key, 0, 1, 0)
				s.openFeed("from=earliest").expect(t, 0, 1)

				c.Net.Delay(owner.Name, "relay", time.Second, 0)
				s.postNumbers(key, 1, 2, 0)
				s.growTo(2)
				s.postNumbers(key, 2, 3, 0)
				testkit.Eventually(t, "the relay has the added shard", func() bool {
					d, err := s.at.Client().Describe(t.Context(), brokertest.StreamOf("s"), nil)
					return err == nil && d.Count == 2
				})
				first := open(s, time.Time{})
				s.postNumbers(key, 3, 4, 0)
				if got, err := first(); err != nil || got != "3" {
					t.Errorf("first record: got %q and error %v, want 3", got, err)
				}
			})
		})
	}
}

// The relay lags behind the seal, as does the standby itself, which rejects only reads of current values.
func TestLatestOpensAtTheRelayOfAnIncompleteStandby(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newHTTPSite(t, brokertest.WithHTTP)
		source := s.addSource("Durable")
		source.produceInTurn(1, 0)
		source.growTo(2)
		s.refillFrom(source, false)
		s.at = s.c.AddRelay("relay", []*simcluster.Node{s.core}, brokertest.WithHTTP).Start()
		first := subscribersSince["HTTP"](s, time.Time{})
		s.copyFrom(source, 0)
		if got, err := first(); err != nil || got != "1" {
			t.Errorf("first record: got %q and error %v, want 1", got, err)
		}
	})
}
