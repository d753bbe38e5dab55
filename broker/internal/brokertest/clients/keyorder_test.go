package clients

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
)

func TestKeyHistoryStaysInOrderWhenModuloMovesItToALowerShard(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 2)
		history := keyedHistory{}
		history.publish(t, s.core.Client())
		_, err := s.core.Admin().UpdateStream(t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(3))})
		testkit.Must(t, err)
		history.publish(t, s.core.Client())
		c, movedDown := s.at.Client(), 0
		for i := range 12 {
			key := fmt.Sprint("user-", i)
			if (client.Shards{Count: 3}).ShardOf([]byte(key)) >= (client.Shards{Count: 2}).ShardOf([]byte(key)) {
				continue
			}
			movedDown++
			wantPayloads(t, brokertest.SubscribeAll(t, c, keyedFrom(client.Earliest(), key)), history[key]...)
			if got, _ := s.follow("key="+key+"&from", "earliest", 2); got != strings.Join(history[key], "") {
				t.Errorf("over HTTP, %s has the history %q", key, got)
			}
		}
		if movedDown == 0 {
			t.Error("no key moved to a lower shard")
		}
	})
}

func TestKeyHistoryOverHTTPStaysInOrderWhenItsBrokerLosesTheShard(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const before = 200
		cluster := simcluster.Start(t, 3, brokertest.WithHTTP)
		ctx, a := t.Context(), cluster.Members()[0]
		brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum"})
		key := []byte("k")
		for (client.Shards{Count: 2}).ShardOf(key) == 0 {
			key = append(key, 'k')
		}
		publish := func(from, to int) {
			c := a.Client()
			for i := from; i < to; i++ {
				_, err := c.Publish(ctx, brokertest.StreamOf("s"), client.Message{Key: key, Payload: fmt.Appendf(nil, "%-16384d", i)})
				testkit.Must(t, err)
			}
		}
		publish(0, before)
		st, err := a.Admin().UpdateStream(ctx, brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		publish(before, before+1)
		leader := cluster.Node(st.Shards[0].Leader)
		response := httpGet(t, cluster, leader, "events?from=earliest&key="+string(key))
		defer func() { _ = response.Body.Close() }()
		other := cluster.Members()[(slices.Index(cluster.Members(), leader)+1)%3]
		testkit.Must(t, a.Admin().PinLeader(ctx, st.Shards[0].Group, other.Name, ""))
		time.Sleep(3 * time.Second) // the unread response is stalled within shard 0's history
		for events, next := ssetest.NewReader(response.Body), 0; next <= before; {
			e, err := events.Next()
			testkit.Must(t, err)
			if got := strings.TrimSpace(e.Data); e.Type == "" {
				if got != fmt.Sprint(next) {
					t.Fatalf("got record %s, want %d", got, next)
				}
				next++
			}
		}
	})
}

func TestKeyHistoryStaysInOrderWhenTheProducerChoosesTheShard(t *testing.T) {
	testkit.Long(t)
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 2)
		var want []string
		produce := func(shard uint32) {
			want = append(want, fmt.Sprint(len(want)))
			fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), shard, "k", want[len(want)-1])
			time.Sleep(time.Millisecond)
		}
		// The producer adopts each count late. The key moves down, returns, and then moves to an added shard.
		path := []uint32{1, 0, 1, 4}
		produce(path[0])
		for i := range uint32(3) {
			_, err := s.core.Admin().UpdateStream(t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: new(3 + i)})
			testkit.Must(t, err)
			produce(path[i])
			produce(path[i+1])
		}
		wantPayloads(t, brokertest.SubscribeAll(t, s.at.Client(), keyedFrom(client.Earliest(), "k")), want...)
		if got, _ := s.follow("key_prefix=k&from", "earliest", len(want)); got != strings.Join(want, "") {
			t.Errorf("over HTTP, the history is %q", got)
		}
		s.wantReplay(want)
	})
}

func TestFilteredPageOfAShardedStreamRequiresAShard(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 2)
		other := 1 - (client.Shards{Count: 2}).ShardOf([]byte("k"))
		fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), other, "k", "chosen")
		for _, filter := range []string{"key=k", "key_prefix=k"} {
			s.check("GET "+streamURL+"records?"+filter, "", 400, "shard_required")
			s.check(fmt.Sprint("GET ", streamURL, "records?", filter, "&shard=", other), "", 200, "chosen")
		}
	})
}

func TestPinnedHTTPPublishIsDeduplicatedAfterShardsAreAdded(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		const publish = "POST " + streamURL + "records?key=b/10&shards=" // the key moves to shard 1
		s.create("Durable", 1)
		s.check("GET "+streamURL+"shards", "", 200, `{"shards":1,`)
		s.check(publish+"1", "x", 200, `"shard":0`, "Idempotency-Key:a")
		s.check(publish+"2", "x", 503, "shards_mismatch")
		s.check(publish+"0", "x", 400, "shards")
		_, err := s.core.Admin().UpdateStream(t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		time.Sleep(2 * time.Second)
		s.check("GET "+streamURL+"shards", "", 200, `{"shards":2,`)
		s.check(publish+"1", "x", 200, `"duplicate":true`, "Idempotency-Key:a")
		s.check(publish+"2", "x", 200, `"shard":1`)
	})
}

func TestMergedHistoryOverHTTPReportsThePositionAfterOtherKeys(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		s.publish("abc")
		_, err := s.core.Admin().UpdateStream(t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), 1, "k", "stored")
		events := ssetest.NewReader(brokertest.HTTPRequest(t, s.c, s.at, "GET", "events?key=k&from=earliest", "", ""))
		time.Sleep(6 * time.Second)
		fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), 1, "k", "live")
		var e ssetest.Event
		for e.Data != "live" {
			e, err = events.Next()
			testkit.Must(t, err)
		}
		if !strings.HasPrefix(e.ID, "3,2") {
			t.Errorf("the event id is %q, want the end of both shards", e.ID)
		}
	})
}

// stallMerge returns an unread response for the key "k" of a Memory stream. Shard 0 has the given number of stored
// records, which are numbered from 0. produce stores the next number in a shard.
func (s *httpSite) stallMerge(onFull string, stored int) (events *ssetest.Reader, produce func(shard uint32, key string)) {
	t, c, next := s.t, s.core.Client(), 0
	brokertest.CreateStream(t, s.core, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Memory", TailBytes: 4 << 20, Queue: admin.Queue{Entries: 8, OnFull: onFull}})
	produce = func(shard uint32, key string) {
		fieldtest.Produce(t, c, brokertest.StreamOf("s"), shard, key, fmt.Sprintf("%-16384d", next))
		next++
	}
	for range stored {
		produce(0, "k")
	}
	_, err := s.core.Admin().UpdateStream(t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
	testkit.Must(t, err)
	events = ssetest.NewReader(brokertest.HTTPRequest(t, s.c, s.at, "GET", "events?key=k&from=earliest", "", ""))
	time.Sleep(time.Second)
	return events, produce
}

func TestBlockProtectsRecordsPublishedDuringAMergedHistory(t *testing.T) {
	testkit.Long(t)
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		const stored, live = 150, 400 // the live records exceed the tail ring
		events, produce := s.stallMerge("Block", stored)
		var producer sync.WaitGroup
		defer producer.Wait()
		producer.Go(func() {
			for range live {
				produce(1, "k")
			}
		})
		time.Sleep(5 * time.Second)
		for next := 0; next < stored+live; {
			e, err := events.Next()
			testkit.Must(t, err)
			if got := strings.TrimSpace(e.Data); e.Type != "start" {
				if got != fmt.Sprint(next) {
					t.Fatalf("got event %q with %s, want record %d", e.Type, got, next)
				}
				next++
			}
		}
	})
}

func TestMergedHistoryReportsEveryEvictedRecord(t *testing.T) {
	testkit.Long(t)
	for _, onFull := range []string{"Block", "DropNew"} {
		t.Run(onFull, func(t *testing.T) {
			eachHTTPSite(t, func(t *testing.T, s *httpSite) {
				const stored, others = 200, 400
				events, produce := s.stallMerge(onFull, stored)
				produce(0, "k")
				for range others {
					produce(0, "other")
				}
				produce(0, "k")
				// Each record's number is its offset.
				for next, last := 0, stored+1+others; next <= last; {
					e, err := events.Next()
					testkit.Must(t, err)
					if next > stored && e.Type == "" {
						next = last
					}
					var gap struct{ From, To int }
					switch got := strings.TrimSpace(e.Data); {
					case e.Type == "start":
					case e.Type == "" && got == fmt.Sprint(next):
						next++
					case e.Type == "gap" && json.Unmarshal([]byte(got), &gap) == nil && gap.From == next:
						next = gap.To
					default:
						t.Fatalf("got event %q with %s at offset %d", e.Type, got, next)
					}
				}
			})
		})
	}
}

// From format version 8, a sealed shard also rejects the previous count. Before that, only the client keeps the order.
func TestPublisherKeepsItsShardCountAtALaggingBroker(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, format := range map[string]int{"unsealed": 7, "sealed": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) { publishAtALaggingBroker(t, format) })
		})
	}
}

func publishAtALaggingBroker(t *testing.T, format int) {
	c, ctx := simcluster.Start(t, 3, func(cfg *broker.Config) { cfg.Tuning.FormatVersion = format }), t.Context()
	a, b, lagging := c.Members()[0], c.Members()[1], c.Members()[2]
	brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum", Routing: "modulo"})
	c.Net.Partition([]string{a.Name, b.Name}, []string{lagging.Name})
	testkit.Retry(t, "a shard is added", time.Second, func(ctx context.Context) error {
		_, err := a.Admin().UpdateStream(ctx, brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
		return err
	})
	c.Net.Cut("client", lagging.Name)
	cl := c.Dial(c.Members())
	publish := func(ctx context.Context) error {
		_, err := cl.Publish(ctx, brokertest.StreamOf("s"), client.Message{Key: []byte("b/10")}) // shard 1 of 2
		return err
	}
	testkit.Retry(t, "the first publish", time.Second, publish)
	c.Net.Heal("client", lagging.Name)
	c.Net.Cut("client", a.Name)
	c.Net.Cut("client", b.Name)
	heal := time.AfterFunc(25*time.Second, c.Net.HealAll)
	defer heal.Stop()
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		_ = publish(ctx) // fails until the partition ends
	}
	testkit.Must(t, publish(ctx))
	if old, _, err := cl.Read(ctx, brokertest.StreamOf("s"), client.ReadConfig{}); err != nil || len(old) > 0 {
		t.Errorf("read the key's previous shard: got %d records and error %v, want neither", len(old), err)
	}
}

// movedKeySite returns a cluster and a relay with the Durable stream s, which has grown from one shard to four. The key
// "k" has the records 1 and 2 in shard 0, and 3 and 4 in a shard of the site's core broker. first owns shard 0, and
// the remaining broker owns only added shards.
func movedKeySite(t *testing.T) (s *httpSite, first, remaining *simcluster.Node) {
	t.Helper()
	c := simcluster.Start(t, 3, brokertest.WithHTTP)
	a := c.Members()[0]
	brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"})
	produce := func(shard uint32, payloads ...string) {
		for _, payload := range payloads {
			fieldtest.Produce(t, a.Client(), brokertest.StreamOf("s"), shard, "k", payload)
		}
	}
	produce(0, "1", "2")
	_, err := a.Admin().UpdateStream(t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(4))})
	testkit.Must(t, err)
	time.Sleep(time.Second)
	st, err := a.Admin().Stream(t.Context(), brokertest.Named("s"))
	testkit.Must(t, err)
	moved := slices.IndexFunc(st.Shards, func(sh admin.Shard) bool { return sh.Owner != st.Shards[0].Owner })
	produce(uint32(moved), "3", "4")
	s, first = &httpSite{t: t, c: c, core: c.Node(st.Shards[moved].Owner)}, c.Node(st.Shards[0].Owner)
	remaining = slices.DeleteFunc(c.Members(), func(n *simcluster.Node) bool { return n == first || n == s.core })[0]
	s.at = c.AddRelay("relay", c.Members(), brokertest.WithHTTP).Start()
	return s, first, remaining
}

func TestKeyHistoryWaitsForAnUnavailableEarlierShard(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s, first, _ := movedKeySite(t)
		sites := []*simcluster.Node{s.core, s.at}
		first.Kill()
		for _, s.at = range sites {
			s.check("GET "+streamURL+"events?key=k&from=earliest", "", 503, "shard 0: ")
			s.check("GET "+streamURL+"events?key_prefix=k", "", 503, "shard 0: ", "Last-Event-ID:1,0,0,0")
		}
		cl := s.core.Client()
		if _, err := cl.SubscribeAll(t.Context(), brokertest.StreamOf("s"), keyedFrom(client.Earliest(), "k")); !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("SubscribeAll: got %v, want ErrUnavailable", err)
		}
		first.Start()
		for _, s.at = range sites {
			if got, _ := s.follow("key=k&from", "earliest", 4); got != "1234" {
				t.Errorf("at %s, the history is %q", s.at.Name, got)
			}
		}
		wantPayloads(t, brokertest.SubscribeAll(t, cl, keyedFrom(client.Earliest(), "k")), "1", "2", "3", "4")
	})
}

func TestKeyHistorySkipsAnUnavailableShardWithoutOlderRecords(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s, _, remaining := movedKeySite(t)
		remaining.Kill()
		for _, s.at = range []*simcluster.Node{s.core, s.at} {
			if got, _ := s.follow("key=k&from", "earliest", 4); got != "1234" {
				t.Errorf("at %s, the history is %q", s.at.Name, got)
			}
		}
	})
}

func TestLateResumeWaitsForTheShardOfALatePublisher(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s, first, _ := movedKeySite(t)
		st, err := s.core.Admin().Stream(t.Context(), brokertest.Named("s"))
		testkit.Must(t, err)
		moved := slices.IndexFunc(st.Shards, func(sh admin.Shard) bool { return sh.Owner == s.core.Name })
		fieldtest.Produce(t, first.Client(), brokertest.StreamOf("s"), 0, "late", "a") // beyond shard 0's tail at the addition
		fieldtest.Produce(t, first.Client(), brokertest.StreamOf("s"), uint32(moved), "late", "b")
		time.Sleep(wire.AdoptionWindow)
		first.Kill()
		for _, s.at = range []*simcluster.Node{s.core, s.at} {
			s.wantUnavailable("key=late&from=2,0,0,0", "shard 0: ")
		}
		first.Start()
		if got, _ := s.follow("key=late&from", "2,0,0,0", 2); got != "ab" {
			t.Errorf("the history is %q", got)
		}
	})
}

// wantUnavailable verifies that an event stream fails to start, with an error that contains text.
func (s *httpSite) wantUnavailable(query, text string) {
	s.t.Helper()
	response := httpGet(s.t, s.c, s.at, "events?"+query)
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusServiceUnavailable {
		s.t.Errorf("%s at %s: got status %d, want 503", query, s.at.Name, response.StatusCode)
	} else if body, err := io.ReadAll(response.Body); err != nil || !strings.Contains(string(body), text) {
		s.t.Errorf("%s at %s: got %s, %v; want %q", query, s.at.Name, body, err, text)
	}
}

// moveKey grows the stream s from two shards to three. The key "k" has the record 1 in one shard before the addition,
// and the record 2 in another shard after it.
func (s *httpSite) moveKey(from, to uint32) {
	s.t.Helper()
	c := s.core.Client()
	fieldtest.Produce(s.t, c, brokertest.StreamOf("s"), from, "k", "1")
	_, err := s.core.Admin().UpdateStream(s.t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(3))})
	testkit.Must(s.t, err)
	fieldtest.Produce(s.t, c, brokertest.StreamOf("s"), to, "k", "2")
}

// openAtRelay returns a relay that has opened the Durable stream s of two shards.
func openAtRelay(t *testing.T) *httpSite {
	t.Helper()
	s := newHTTPSite(t, brokertest.WithHTTP)
	s.at = s.c.AddRelay("relay", []*simcluster.Node{s.core}, brokertest.WithHTTP).Start()
	s.create("Durable", 2)
	s.check("GET "+streamURL+"records?shard=0", "", 200, "")
	return s
}

func TestKeyHistoryAtARelayThatHasNotSeenTheAddition(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := openAtRelay(t)
		fieldtest.Produce(t, s.core.Client(), brokertest.StreamOf("s"), 1, "k", strings.Repeat(" ", 900<<10)) // delays the next record
		s.moveKey(1, 2)
		time.Sleep(2 * time.Second)
		s.c.Net.SetTCPWindow(64 << 10)
		s.c.Net.Delay("relay", "client", 50*time.Millisecond, 0)
		if got, _ := s.follow("key=k&from", "earliest", 3); strings.TrimSpace(got) != "12" {
			t.Errorf("the history is %q", strings.ReplaceAll(got, " ", ""))
		}
	})
}

func TestKeyHistoryResumesAtADistantRelayThatHasNotSeenTheAddition(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := openAtRelay(t)
		s.moveKey(1, 0)
		_, id := (&httpSite{t, s.c, s.core, s.core}).follow("key=k&from", "earliest", 1)
		time.Sleep(2 * time.Second)
		s.c.Net.Delay("core", "relay", 400*time.Millisecond, 0) // longer than the relay waits for a description
		if got, _ := s.follow("key=k&from", "0,0,0"+strings.TrimPrefix(id, offsetsOf(id)), 2); got != "12" {
			t.Errorf("the history is %q", got)
		}
	})
}

func TestKeyHistoryRejectsAnIDWithShardsThatDoNotExist(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := openAtRelay(t)
		s.at = s.core
		s.moveKey(1, 0)
		_, id := s.follow("key=k&from", "earliest", 1)
		s.check("GET "+streamURL+"events?key=k&from=0,0,0,0"+strings.TrimPrefix(id, offsetsOf(id)), "", 400, "there is no shard 3")
	})
}

// laggingSite returns a cluster with the Quorum stream s of two shards. The site's core broker leads the metadata and
// shard 0, another broker leads shard 1, and the site's requests go to the third.
func laggingSite(t *testing.T) *httpSite {
	t.Helper()
	c, ctx := simcluster.Start(t, 3, brokertest.WithHTTP), t.Context()
	status, err := c.Members()[0].Admin().ClusterStatus(ctx)
	testkit.Must(t, err)
	s := &httpSite{t: t, c: c, core: c.Node(status.Leader)}
	others := slices.DeleteFunc(c.Members(), func(n *simcluster.Node) bool { return n == s.core })
	s.at = others[1]
	s.create("Quorum", 2)
	st, err := s.core.Admin().Stream(ctx, brokertest.Named("s"))
	testkit.Must(t, err)
	for i, leader := range []*simcluster.Node{s.core, others[0]} {
		testkit.Must(t, s.core.Admin().PinLeader(ctx, st.Shards[i].Group, leader.Name, ""))
	}
	time.Sleep(3 * time.Second)
	return s
}

func TestKeyHistoryAtABrokerThatHasNotSeenTheAddition(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := laggingSite(t)
		s.c.Net.Cut(s.core.Name, s.at.Name)
		s.moveKey(1, 0)
		defer time.AfterFunc(100*time.Millisecond, s.c.Net.HealAll).Stop()
		if got, _ := s.follow("key=k&from", "earliest", 2); got != "12" {
			t.Errorf("the history is %q", got)
		}
	})
}

func TestKeyHistoryNeedsEveryShardAtABrokerWithoutTheMetadataLeader(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := laggingSite(t)
		s.c.Net.Cut(s.core.Name, s.at.Name)
		s.moveKey(0, 1)
		s.wantUnavailable("key=k&from=earliest", "shard 0: ")
	})
}
