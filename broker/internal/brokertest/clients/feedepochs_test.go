package clients

import (
	"bufio"
	"context"
	"fmt"
	"io"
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
	"felix.dev/felix/internal/testkit/ssetest"
)

func (s *httpSite) growTo(shards uint32) {
	s.t.Helper()
	_, err := s.core.Admin().UpdateStream(s.t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: &shards})
	testkit.Must(s.t, err)
}

// postNumbers publishes the numbers in [from, to) with a key, each padded to the given width.
func (s *httpSite) postNumbers(key string, from, to, width int) {
	s.t.Helper()
	for i := from; i < to; i++ {
		brokertest.HTTPRequest(s.t, s.c, s.core, "POST", "records?key="+key, fmt.Sprintf("%-*d", width, i), "")
	}
}

type numberFeed struct {
	*ssetest.Reader
	name string
}

func (s *httpSite) openFeed(query string) numberFeed {
	s.t.Helper()
	return numberFeed{ssetest.NewReader(brokertest.HTTPRequest(s.t, s.c, s.at, "GET", "events?"+query, "", "")), query + " at " + s.at.Name}
}

// expect reads the numbers in [from, to) without a gap or an end, and returns their event ids.
func (f numberFeed) expect(t *testing.T, from, to int) (ids []string) {
	t.Helper()
	for from < to {
		e, err := f.Next()
		if err == nil && e.Type == "start" {
			continue
		}
		if got := strings.TrimSpace(e.Data); err != nil || got != fmt.Sprint(from) {
			t.Fatalf("feed %s: got event %q with %q, %v; want record %d", f.name, e.Type, got, err, from)
		}
		ids, from = append(ids, e.ID), from+1
	}
	return ids
}

// keyVisiting returns a key that modulo routing sends to the given shard at each shard count.
func keyVisiting(shardAt map[uint32]uint32) string {
	for i := 0; ; i++ {
		key, fits := fmt.Sprint("k", i), true
		for count, shard := range shardAt {
			fits = fits && wire.ShardOf([]byte(key), true, count, wire.RoutingModulo) == shard
		}
		if fits {
			return key
		}
	}
}

func TestFeedFollowsAKeyThatLeavesAShardAndReturns(t *testing.T) {
	testkit.Long(t)
	key := keyVisiting(map[uint32]uint32{2: 1, 3: 0, 4: 1, 5: 4})
	for _, durability := range []string{"Memory", "Durable"} {
		t.Run(durability, func(t *testing.T) {
			eachHTTPSite(t, func(t *testing.T, s *httpSite) {
				s.create(durability, 2)
				s.c.Net.SetTCPWindow(64 << 10)
				filters := []string{"key=" + key, "key_prefix=k", "format=text"}
				var unread []numberFeed
				for _, filter := range filters {
					unread = append(unread, s.openFeed(filter))
				}
				s.postNumbers(key, 0, 20, 32<<10)
				for i := range 3 {
					s.growTo(uint32(3 + i))
					s.postNumbers(key, 20+2*i, 22+2*i, 1)
				}
				time.Sleep(time.Second)
				for i, filter := range filters {
					ids := unread[i].expect(t, 0, 26)
					s.openFeed(filter+"&from=earliest").expect(t, 0, 26)
					for next := 19; next < 26; next++ {
						s.openFeed(filter+"&from="+ids[next-1]).expect(t, next, 26)
					}
				}
				for n := 1; n < 8; n++ {
					s.openFeed(fmt.Sprint("key=", key, "&last=", n)).expect(t, 26-n, 26)
				}
			})
		})
	}
}

func TestFeedWaitingForAnEarlierShardIsNotDropped(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		brokertest.CreateStream(t, s.core, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Queue: admin.Queue{Entries: 4, OnFull: "DropNew"}})
		s.c.Net.SetTCPWindow(64 << 10)
		s.postNumbers("cy", 0, 20, 32<<10)
		_, err := s.core.Client().Trim(t.Context(), brokertest.StreamOf("s"), client.Trim{Before: 1}) // the shard ends with a control record
		testkit.Must(t, err)
		s.growTo(4)
		feeds := []numberFeed{s.openFeed("from=earliest"), s.openFeed("key=cy&from=earliest")}
		s.postNumbers("cy", 20, 40, 32<<10)
		for _, feed := range feeds {
			feed.expect(t, 1, 40)
		}
	})
}

func TestFeedOfAKeyWidensWhenAProducerChoosesAShard(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		feed := s.openFeed("key=cy")
		s.postNumbers("cy", 0, 2, 1)
		s.growTo(4)
		s.postNumbers("cy", 2, 3, 1)
		feed.expect(t, 0, 3)
		began := time.Now()
		for shard := range 4 {
			fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), uint32(shard), "cy", fmt.Sprint(3+shard))
			feed.expect(t, 3+shard, 4+shard)
		}
		if got := time.Since(began); got > 3*time.Second {
			t.Errorf("widening the feed: took %v of simulated time, want at most 3s", got)
		}
	})
}

func TestFeedOfAKeyIgnoresAnUnavailableShardOutsideItsChain(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3, brokertest.WithHTTP)
		s := &httpSite{t: t, c: c, core: c.Members()[0]}
		s.create("Durable", 3)
		st, err := s.core.Admin().Stream(t.Context(), brokertest.Named("s"))
		testkit.Must(t, err)
		s.core = c.Node(st.Shards[1].Owner)
		relay := c.AddRelay("relay", []*simcluster.Node{s.core}, brokertest.WithHTTP).Start()
		c.Node(st.Shards[2].Owner).Kill()
		s.postNumbers("ann", 0, 1, 1)
		var stored, live []numberFeed
		for _, s.at = range []*simcluster.Node{s.core, c.Node(st.Shards[0].Owner), relay} {
			stored = append(stored, s.openFeed("key=ann&last=5"), s.openFeed("key=ann&from=earliest"))
			live = append(live, s.openFeed("key=ann"))
		}
		time.Sleep(15 * time.Second)
		s.postNumbers("ann", 1, 2, 1)
		for _, feed := range stored {
			feed.expect(t, 0, 2)
		}
		for _, feed := range live {
			feed.expect(t, 1, 2)
		}
	})
}

func TestFeedsContinueWhenABrokerLearnsOfAddedShardsLate(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := laggingSite(t)
		lagging, key := s.at, keyVisiting(map[uint32]uint32{2: 0, 3: 1})
		var feeds []numberFeed
		for _, s.at = range s.c.Members() {
			feeds = append(feeds, s.openFeed("key="+key), s.openFeed("from=latest"))
		}
		s.c.Net.Cut(s.core.Name, lagging.Name)
		s.postNumbers(key, 0, 2, 1)
		s.growTo(3)
		s.postNumbers(key, 2, 4, 1)
		s.at = lagging
		s.check("GET "+streamURL+"records?shard=2", "", 503, "shard_unavailable")
		s.c.Net.HealAll()
		for _, feed := range feeds {
			feed.expect(t, 0, 4)
		}
	})
}

func TestFeedSealNoticeReachesIdleAndLateSubscribers(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		subscribe := func() (subs []*client.Subscription) {
			for _, keys := range []client.KeyFilter{{}, client.Keys("none")} {
				sub, err := s.at.Client().Subscribe(t.Context(), brokertest.StreamOf("s"), client.SubscribeConfig{Keys: keys, OnSealed: func(wire.ShardSealed) {}})
				testkit.Must(t, err)
				subs = append(subs, sub)
			}
			return subs
		}
		s.publish("abc")
		idle := subscribe()
		s.growTo(2)
		for i, sub := range slices.Concat(idle, subscribe()) {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			_, err := sub.Next(ctx)
			cancel()
			if got, want := *sub.Sealed(), (wire.ShardSealed{Epoch: 1, Finished: 1, Tail: 3}); got != want {
				t.Errorf("seal of subscription %d: got %+v after %v, want %+v", i, got, err, want)
			}
		}
	})
}

func TestLastCountsAKeyAcrossTheShardsOfAnUnroutedStream(t *testing.T) {
	testkit.Long(t)
	for _, durability := range []string{"Memory", "Durable"} {
		t.Run(durability, func(t *testing.T) {
			eachHTTPSite(t, func(t *testing.T, s *httpSite) {
				s.create(durability, 2)
				var want []string
				produce := func(shards ...uint32) {
					for _, shard := range shards {
						want = append(want, fmt.Sprint(len(want)))
						fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), shard, "k", want[len(want)-1])
						time.Sleep(time.Second)
					}
				}
				produce(1, 1)
				s.growTo(3)
				produce(1, 0, 0) // the producer adopts the count late
				s.growTo(18)
				produce(17, 17)
				c := s.at.Client()
				for _, n := range []int{1, 3, 5, 9} {
					first := max(len(want)-n, 0)
					s.openFeed(fmt.Sprint("key=k&last=", n)).expect(t, first, len(want))
					wantPayloads(t, brokertest.SubscribeAll(t, c, keyedFrom(client.Last(uint32(n)), "k")), want[first:]...)
				}
			})
		})
	}
}

// The id of a finished shard returns to the end of the key's range, although earlier ids can have passed other keys' records.
func TestKeyFeedResumesFromEveryID(t *testing.T) {
	key, other := keyVisiting(map[uint32]uint32{2: 1, 3: 0, 4: 1}), keyVisiting(map[uint32]uint32{2: 1, 3: 1})
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 2)
		open := func() io.Reader {
			return brokertest.HTTPRequest(t, s.c, s.at, "GET", "events?from=earliest&key="+key, "", "")
		}
		live := open()
		for i := range 3 {
			s.postNumbers(key, 2*i, 2*i+2, 1)
			s.postNumbers(other, 0, 2, 1)
			time.Sleep(6 * time.Second) // for a progress event
			s.growTo(uint32(3 + i))
		}
		s.postNumbers(key, 6, 7, 1)
		nextAfter := map[string]int{}
		for _, feed := range []io.Reader{live, open()} {
			for lines, next := bufio.NewScanner(feed), 0; next < 7 && lines.Scan(); {
				switch field, value, _ := strings.Cut(strings.ReplaceAll(lines.Text(), " ", ""), ":"); {
				case field == "data" && value == fmt.Sprint(next):
					next++
				case field == "id":
					nextAfter[value] = next
				}
			}
		}
		if len(nextAfter) < 8 {
			t.Fatalf("reading the feeds: got the ids %v, want at least 8", nextAfter)
		}
		for end := 7; end <= 8; end++ {
			for id, next := range nextAfter {
				s.openFeed("key="+key+"&from="+id).expect(t, next, end)
			}
			shard := (wire.ShardOf([]byte(key), true, 6, wire.RoutingModulo) + 1) % 6
			s.growTo(6)
			fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), shard, key, fmt.Sprint(end)) // the stream ceases to be routed
			time.Sleep(3 * time.Second)
		}
	})
}

// The feed needs the tail of the other shard, in which no matching record wakes it.
func TestFeedOfAKeyAtAFollowerDoesNotPauseWhenShardsAreAdded(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := laggingSite(t)
		s.produceInTurn(0, 0)
		feed := s.openFeed("key=k")
		time.Sleep(100 * time.Millisecond)
		fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), 1, "other", "x")
		s.growTo(3)
		s.produceInTurn(1, 0)
		began := time.Now()
		if feed.expect(t, 1, 2); time.Since(began) > 500*time.Millisecond {
			t.Errorf("delay of the first record after the addition: got %v, want at most 500ms", time.Since(began))
		}
	})
}
