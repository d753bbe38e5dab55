package clients

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

// localReaders are subscribers of a Quorum stream that can reach only broker a, which follows z. None of them reconnects.
type localReaders struct {
	*hiddenCluster

	writer  *client.Client
	records []string // each payload starts with its key, which is x or y
	readers []*localReader
}

type localReader struct {
	name, key string
	next      func() (payload string, err error)
	position  int // in localReaders.records
}

func simulateLocalReaders(t *testing.T, spec admin.StreamSpec, test func(*testing.T, *localReaders), change ...func(*broker.Config)) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		oneGroup := func(cfg *broker.Config) { cfg.Cluster.Groups = 1 }
		c := &localReaders{hiddenCluster: newHiddenCluster(t, append(change, brokertest.WithHTTP, oneGroup)...)}
		spec.Name, spec.Durability = brokertest.Named("s"), "Quorum"
		_, _, err := c.a.Broker().Admin().CreateStream(brokertest.Bounded(t), spec, "")
		testkit.Must(t, err)
		c.lead(c.z)
		c.writer = c.b.Client()
		test(t, c)
	})
}

func (c *localReaders) publish(keys ...string) {
	c.t.Helper()
	for _, key := range keys {
		payload := fmt.Sprint(key, len(c.records))
		_, err := c.writer.Publish(brokertest.Bounded(c.t), brokertest.StreamOf("s"), client.Message{Key: []byte(key), Payload: []byte(payload)})
		testkit.Must(c.t, err)
		c.records = append(c.records, payload)
	}
}

func (c *localReaders) socketEvents(path, id string) *ssetest.Reader {
	request := wstest.Request{Op: "GET", Path: brokertest.SocketStream + path, Headers: map[string]string{"Last-Event-ID": id}}
	return ssetest.NewReader(brokertest.OpenWebSocket(c.t, c.Cluster, c.a).Start(request))
}

// open adds a filtered and an unfiltered subscriber of each protocol.
func (c *localReaders) open() {
	through := c.client()
	for _, key := range []string{"", "x"} {
		cfg, path := client.SubscribeConfig{Start: client.Earliest(), NoReconnect: true}, "events?from=earliest"
		if key != "" {
			cfg.Keys, path = client.Keys(key), path+"&key="+key
		}
		sub, err := through.Subscribe(brokertest.Bounded(c.t), brokertest.StreamOf("s"), cfg)
		testkit.Must(c.t, err)
		c.readers = append(c.readers, &localReader{name: "native", key: key, next: func() (string, error) {
			e, err := sub.Next(brokertest.Bounded(c.t))
			if e.Gap != 0 {
				return "gap", err
			}
			return string(e.Payload), err
		}})
		sse := ssetest.NewReader(brokertest.HTTPRequest(c.t, c.Cluster, c.a, "GET", path, "", ""))
		for name, events := range map[string]*ssetest.Reader{"SSE": sse, "WebSocket": c.socketEvents(path, "")} {
			brokertest.WantSocketEvent(c.t, events, "start", "")
			c.readers = append(c.readers, &localReader{name: name, key: key, next: func() (string, error) {
				e, err := events.Next()
				return e.Type + e.Data, err
			}})
		}
	}
}

// round publishes records and verifies that all subscribers have received theirs. The last one matches no filter.
func (c *localReaders) round() {
	c.t.Helper()
	c.publish("x", "y")
	for _, r := range c.readers {
		for ; r.position < len(c.records); r.position++ {
			if want := c.records[r.position]; r.key == "" || r.key == want[:1] {
				if got, err := r.next(); err != nil || got != want {
					c.t.Fatalf("next %s record with filter %q: got %q, %v; want %q", r.name, r.key, got, err, want)
				}
			}
		}
	}
}

func (c *localReaders) wantOnFollower(want int) {
	c.t.Helper()
	if got := brokertest.CleanedShard(c.a.Broker()).SubscriptionCount(); got != want {
		c.t.Fatalf("subscriptions of the local replica: got %d, want %d", got, want)
	}
}

func (c *localReaders) isolate() {
	c.Net.Cut("a", "b")
	c.Net.Cut("a", "z")
	time.Sleep(2 * time.Second)
	c.wantOnFollower(0)
}

func (c *localReaders) block() {
	_, err := c.z.Broker().Admin().UpdateStream(brokertest.Bounded(c.t), brokertest.Named("s"), admin.StreamChange{Queue: &admin.Queue{OnFull: "Block"}})
	testkit.Must(c.t, err)
}

func TestLocalReplicaSubscribersContinue(t *testing.T) {
	testkit.Long(t)
	for name, fail := range map[string]func(*localReaders){
		"moved and killed leader": func(c *localReaders) {
			for _, leader := range []string{"a", "z"} {
				c.lead(c.Node(leader))
				c.round()
			}
			c.z.Kill()
			time.Sleep(5 * time.Second)
			c.wantOnFollower(len(c.readers))
		},
		"isolation": func(c *localReaders) {
			c.isolate()
			c.publish("x")
			c.Net.HealAll()
		},
		"Block after control records": func(c *localReaders) {
			c.lead(c.b)
			time.Sleep(time.Second)
			c.block()
			c.open()
			c.wantOnFollower(0)
		},
		"hung reads": func(c *localReaders) {
			c.a.Disk().SetReadLatency(10 * time.Second)
			began := time.Now()
			c.open()
			if c.round(); time.Since(began) >= 10*time.Second {
				c.t.Errorf("read the history: got it after %v of simulated time, want it before the disk responds", time.Since(began))
			}
			c.wantOnFollower(0)
			c.a.Disk().SetReadLatency(0)
			time.Sleep(10 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateLocalReaders(t, admin.StreamSpec{}, func(t *testing.T, c *localReaders) {
				c.publish("x", "y")
				c.open()
				c.round()
				c.wantOnFollower(len(c.readers))
				if _, proxies := c.subscribers(c.z); proxies != 0 {
					t.Errorf("subscriptions of brokers at the leader: got %d, want 0", proxies)
				}
				fail(c)
				c.round()
			})
		})
	}
}

func (c *localReaders) wantProxied(want int) {
	c.t.Helper()
	all, err := c.a.Broker().Admin().Subscriptions(brokertest.Bounded(c.t), brokertest.Named("s"))
	testkit.Must(c.t, err)
	got := 0
	for i := range all {
		if all[i].Proxied {
			got++
		}
	}
	if got != want {
		c.t.Fatalf("proxied subscriptions: got %d, want %d", got, want)
	}
}

func TestProxiedSubscribersReturnToTheLocalReplica(t *testing.T) {
	testkit.Long(t)
	for _, leader := range []string{"a", "z"} {
		t.Run("leader "+leader, func(t *testing.T) {
			simulateLocalReaders(t, admin.StreamSpec{}, func(t *testing.T, c *localReaders) {
				c.open()
				c.wantProxied(0)
				c.block()
				c.open() // these subscribers begin on the fed shard
				c.round()
				c.wantProxied(len(c.readers))
				_, err := c.z.Broker().Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Queue: &admin.Queue{OnFull: "CatchUp"}})
				testkit.Must(t, err)
				c.lead(c.Node(leader))
				for range 3 {
					time.Sleep(2 * time.Second)
					c.round()
				}
				c.wantProxied(0)
			})
		})
	}
}

func TestRecreationEndsSubscribersAlike(t *testing.T) {
	testkit.Long(t)
	for name, prepare := range map[string]func(*localReaders){
		"leader": func(c *localReaders) { c.lead(c.a) }, "follower": func(*localReaders) {}, "proxy": (*localReaders).block,
	} {
		t.Run(name, func(t *testing.T) {
			simulateLocalReaders(t, admin.StreamSpec{}, func(t *testing.T, c *localReaders) {
				prepare(c)
				c.open()
				c.round()
				testkit.Must(t, c.z.Broker().Admin().DeleteStream(brokertest.Bounded(t), brokertest.Named("s")))
				c.create("s", "Quorum", 1)
				for _, r := range c.readers {
					got, err := r.next()
					if err != io.EOF && r.name == "native" || !strings.Contains(got, "was deleted") && r.name != "native" { //nolint:errorlint // a wrapped EOF is a lost connection
						t.Errorf("next %s record with filter %q: got %q, %v; want the end of a deleted stream", r.name, r.key, got, err)
					}
				}
			})
		})
	}
}

func TestDeletionOfUnreadRecordsInterruptsALocalReplicaSubscriber(t *testing.T) {
	simulateLocalReaders(t, admin.StreamSpec{}, func(t *testing.T, c *localReaders) {
		c.open()
		c.round()
		c.isolate()
		c.publish("x")
		testkit.Must(t, c.z.Broker().Admin().DeleteStream(brokertest.Bounded(t), brokertest.Named("s")))
		c.Net.HealAll()
		if got, err := c.readers[0].next(); !errors.As(err, new(*client.LostError)) {
			t.Errorf("next record: got %q, %v; want a LostError", got, err)
		}
	})
}

func TestLocalReplicaSubscriberKeepsItsSlot(t *testing.T) {
	testkit.Long(t)
	simulateLocalReaders(t, admin.StreamSpec{}, func(t *testing.T, c *localReaders) {
		through := c.client()
		subscribe := func() (*client.Subscription, error) {
			return through.Subscribe(brokertest.Bounded(t), brokertest.StreamOf("s"), client.SubscribeConfig{NoReconnect: true})
		}
		first, err := subscribe()
		testkit.Must(t, err)
		c.wantOnFollower(1)
		c.block()
		for range 50 { // covers the time between the eviction and the continuation
			if _, err := subscribe(); err == nil {
				t.Fatal("subscribe above the limit: got a subscription, want an error")
			}
			time.Sleep(time.Millisecond)
		}
		c.wantOnFollower(0)
		c.publish("x")
		if e, err := first.Next(brokertest.Bounded(t)); err != nil || string(e.Payload) != "x0" {
			t.Fatalf("next record: got %q, %v; want x0", e.Payload, err)
		}
		testkit.Must(t, first.Close())
		testkit.Eventually(t, "the slot is free", func() bool {
			_, err := subscribe()
			return err == nil
		})
	}, func(cfg *broker.Config) {
		if cfg.NodeID == "a" {
			cfg.Limits.Subscriptions = 1
		}
	})
}

func TestLocalReplicaAppliesRetention(t *testing.T) {
	testkit.Long(t)
	spec := admin.StreamSpec{Retention: admin.Retention{MaxAge: admin.Duration(3 * time.Second)}}
	simulateLocalReaders(t, spec, func(t *testing.T, c *localReaders) {
		c.open()
		c.round()
		first, err := c.socketEvents("events?from=earliest", "").Next()
		testkit.Must(t, err)
		leader := brokertest.CleanedShard(c.z.Broker())
		testkit.Eventually(t, "the records expire", func() bool { return leader.Oldest() == leader.Mark() })
		old, resumed := len(c.readers), c.socketEvents("events", first.ID)
		brokertest.WantSocketEvent(t, resumed, "start", "")
		brokertest.WantSocketEvent(t, resumed, "gap", `"from":0`)
		c.open()
		for _, r := range c.readers[old:] {
			r.position = len(c.records)
		}
		c.wantOnFollower(len(c.readers) + 2)
		c.a.Disk().SetSyncLatency(3 * time.Second) // the idle filters' cursors are below the oldest offset
		c.round()
		c.a.Disk().Heal()
		c.AwaitInSync()
	})
}

func TestLocalReplicaReportsExpiredTombstones(t *testing.T) {
	testkit.Long(t)
	spec := admin.StreamSpec{Compaction: brokertest.EagerCompaction()}
	spec.Compaction.TombstoneLifetime = admin.Duration(time.Second)
	simulateLocalReaders(t, spec, func(t *testing.T, c *localReaders) {
		c.publish("x", "y")
		before, err := c.socketEvents("events", "").Next()
		testkit.Must(t, err)
		_, err = c.writer.Publish(brokertest.Bounded(t), brokertest.StreamOf("s"), client.Message{Key: []byte("x"), Tombstone: true})
		testkit.Must(t, err)
		end := brokertest.CleanedShard(c.z.Broker()).Mark()
		c.publish("y")
		testkit.Eventually(t, "the tombstone expires", func() bool {
			return min(brokertest.CleanedShard(c.a.Broker()).Purged(), brokertest.CleanedShard(c.z.Broker()).Purged()) >= end
		})
		sse := ssetest.NewReader(brokertest.HTTPRequest(t, c.Cluster, c.a, "GET", "events", "", before.ID))
		for _, events := range []*ssetest.Reader{sse, c.socketEvents("events", before.ID)} {
			brokertest.WantSocketEvent(t, events, "start", "")
			brokertest.WantSocketEvent(t, events, "gap", "purged")
			brokertest.WantSocketEvent(t, events, "", "y2")
		}
		c.records = c.records[2:]
		c.open()
		c.round()
		c.wantOnFollower(len(c.readers) + 3)
		c.block()
		c.round()
	})
}
