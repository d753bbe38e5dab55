package clients

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func inMemory(s *admin.StreamSpec) { s.Durability = "Memory" }

func TestIncrementalFetchVisitsAndListsOnlyChangedPartitions(t *testing.T) {
	testkit.Raced(t)
	const partitions = 200
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", partitions, inMemory)
		producer := f.login("n1", f.Token)
		s, full := f.login("n1", f.Token).openSession(wideFetch("t", partitions))
		equal(t, "partitions of the full response", len(full.Topics[0].Partitions), partitions)
		s.settle()
		before := f.metric("n1", visitedPartitions)

		began := time.Now()
		s.begin(9 * time.Second)
		time.Sleep(time.Second)
		producer.produceTo("t", 77, "a")
		equal(t, "news of a long poll", s.news(s.finish()), "t/77=a")
		equal(t, "simulated seconds of the long poll", int(time.Since(began).Seconds()), 1)
		equal(t, "news while the client keeps its offset", s.news(s.poll(0)), "t/77=a")
		equal(t, "news after the record", s.news(s.seek("t", 77, 1).poll(0)), "")
		producer.produceTo("t", 5, "b")
		equal(t, "news of a record between fetches", s.news(s.poll(0)), "t/5=b")
		equal(t, "partitions visited by four fetches", f.metric("n1", visitedPartitions)-before, 4)

		producer.produceTo("t", 5, "c")
		equal(t, "news of a forgotten partition", s.news(s.forget("t", 5).forget("unknown", 0).poll(time.Second)), "")
		equal(t, "news of an added partition", s.news(s.seek("t", 5, 2).poll(0)), "t/5 0..2")
		equal(t, "news after a seek", s.news(s.seek("t", 5, 1).poll(0)), "t/5=c")
	})
}

func TestIncrementalFetchWaitsForMinBytesOfSeveralPartitions(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 3, inMemory)
		producer, value := f.login("n1", f.Token), strings.Repeat("x", 400)
		s, _ := f.login("n1", f.Token).openSession(wideFetch("t", 3))
		s.settle()
		s.req.MinBytes = 1200
		began := time.Now()
		s.begin(9 * time.Second)
		for _, partition := range []int32{2, 0, 2} {
			time.Sleep(time.Second)
			producer.produceTo("t", partition, value)
		}
		equal(t, "news", strings.ReplaceAll(s.news(s.finish()), value, "x"), "t/0=x, t/2=x x")
		equal(t, "simulated seconds of the long poll", int(time.Since(began).Seconds()), 3)
	})
}

func TestFetchSessionIDsAndEpochs(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		const notFound = "FETCH_SESSION_ID_NOT_FOUND"
		f.createStream("t", 1, inMemory)
		c := f.login("n1", f.Token)
		c.produce("t", one("a"), nil)
		req := fetchRequest("t", 0, 0)
		for req.Version = 7; req.Version <= 12; req.Version++ {
			s, _ := c.openSession(req)
			equal(t, fmt.Sprint("news in version ", req.Version), s.news(s.poll(0)), "t/0=a")
		}
		equal(t, "sessions of one connection", f.metric("n1", cachedSessions), 1)

		s, _ := c.openSession(fetchRequest("t", 0, 0))
		send := func(c *rawConn, id, epoch int32) *kmsg.FetchResponse {
			return call[*kmsg.FetchResponse](c, &kmsg.FetchRequest{Version: 12, SessionID: id, SessionEpoch: epoch})
		}
		id := s.req.SessionID
		equal(t, "wrong epoch", c.news(send(c, id, 2)), "INVALID_FETCH_SESSION_EPOCH")
		equal(t, "wrong ID", c.news(send(c, id^1, 1)), notFound)
		for _, token := range []string{f.Token, f.MintAs("other", grant("stream.subscribe", "t"))} {
			other := f.login("n1", token)
			equal(t, "use by another connection", c.news(send(other, id, 1)), notFound)
			equal(t, "close by another connection", c.news(send(other, id, -1)), "")
		}
		equal(t, "news after the rejected requests", s.news(s.poll(0)), "t/0=a")
		equal(t, "repeated epoch", c.news(send(c, id, 1)), "INVALID_FETCH_SESSION_EPOCH")
		equal(t, "ID after a close", send(c, id, -1).SessionID, 0)
		equal(t, "closed session", s.news(s.poll(0)), notFound)

		twice := fetchRequest("t", 0, 0)
		twice.Topics = append(twice.Topics, twice.Topics...)
		resp := call[*kmsg.FetchResponse](c, twice)
		equal(t, "partition named twice", fmt.Sprint(resp.SessionID, " ", c.news(resp)), "0 t/0 INVALID_REQUEST, t/0=a")

		s, _ = c.openSession(fetchRequest("t", 0, 0))
		wantCode(t, c.authenticate("PLAIN", "\x00dev\x00"+f.MintAs("other", grant("stream.subscribe", "t"))).ErrorCode, kerr.SaslAuthenticationFailed)
		s.wantClosed()
		time.Sleep(time.Second)
		equal(t, "sessions after the connection has closed", f.metric("n1", cachedSessions), 0)
	})
}

// The Java client closes its session with its usual fetch.max.wait.ms, and KafkaConsumer.close waits for the response.
func TestClosingAFetchSessionDoesNotWaitForRecords(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1, inMemory)
		s, _ := f.login("n1", f.Token).openSession(fetchRequest("t", 0, 0))
		s.req.SessionEpoch = -1
		began := time.Now()
		equal(t, "ID after a close", s.poll(5*time.Second).SessionID, 0)
		equal(t, "simulated seconds of the close", int(time.Since(began).Seconds()), 0)
	})
}

func TestFetchSessionNoticesDeletionAndRecreation(t *testing.T) {
	t.Parallel()
	for _, node := range []string{"n1", "r1"} {
		t.Run(node, func(t *testing.T) {
			simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
				f.AddRelay("r1", f.Nodes(), withKafka).Start()
				f.createStream("t", 1)
				producer := f.login("n1", f.Token)
				s, _ := f.login(node, f.Token).openSession(fetchRequest("t", 0, 0))
				s.settle()
				s.begin(time.Second)
				deleted := call[*kmsg.DeleteTopicsResponse](producer, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"t"}, TimeoutMillis: 5000})
				wantCode(t, deleted.Topics[0].ErrorCode, nil)
				s.finish()
				for range 2 {
					equal(t, "news after the deletion", s.news(s.poll(0)), "t/0 UNKNOWN_TOPIC_OR_PARTITION")
				}
				f.createStream("t", 1)
				producer.produce("t", one("a"), nil)
				time.Sleep(2 * time.Second) // a relay remembers that a stream is missing
				equal(t, "news after the recreation", s.news(s.poll(time.Second)), "t/0=a")
			})
		})
	}
}

func TestFetchSessionNoticesRemovedRecords(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		producer := f.login("n1", f.Token)
		producer.produce("t", newBatch([]string{"a", "b"}), nil)
		s, _ := f.login("n1", f.Token).openSession(fetchRequest("t", 2, 0))
		s.settle()
		producer.trimTo("t", 0, 1)
		time.Sleep(5 * time.Second)
		equal(t, "news after the oldest record is removed", s.news(s.poll(0)), "t/0 1..2")
		last := producer.produce("t", newBatch([]string{"c", "d"}), nil) + 1
		producer.trimTo("t", 0, last)
		for range 2 {
			equal(t, "news after an unread record is removed", s.news(s.poll(0)), "t/0 OFFSET_OUT_OF_RANGE")
		}
		equal(t, "news after a reset", s.news(s.seek("t", 0, last).poll(0)), "t/0=d")
		equal(t, "news beyond the end", s.news(s.seek("t", 0, last+9).poll(0)), "t/0 OFFSET_OUT_OF_RANGE")
		equal(t, "news at the end", s.news(s.seek("t", 0, last+1).poll(0)), fmt.Sprintf("t/0 %d..%d", last, last+1))
	})
}

func TestFetchSessionNoticesRetention(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1, func(s *admin.StreamSpec) { s.Retention.MaxAge = admin.Duration(2 * time.Minute) })
		producer := f.login("n1", f.Token)
		producer.produce("t", one("a"), nil)
		s, _ := f.login("n1", f.Token).openSession(fetchRequest("t", 1, 0))
		s.settle()
		for began := time.Now(); producer.listOffset("t", -2).Offset == 0; time.Sleep(time.Second) {
			if time.Since(began) > 8*time.Minute {
				t.Fatal("earliest offset after 8 minutes: got 0, want 1")
			}
		}
		equal(t, "news after the record has expired", s.news(s.poll(0)), "t/0 1..1")
	})
}

func TestFetchSessionNoticesALostPermission(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1, inMemory)
		f.createStream("u", 1, inMemory)
		s, _ := f.login("n1", f.Mint(grant("stream.subscribe", "*"))).openSession(fetchRequest("t", 0, 0))
		s.seek("u", 0, 0).poll(0)
		s.settle()
		wantCode(t, s.authenticate("PLAIN", "\x00dev\x00"+f.Mint(grant("stream.subscribe", "u"))).ErrorCode, nil)
		equal(t, "news with a narrower token", s.news(s.poll(0)), "t/0 TOPIC_AUTHORIZATION_FAILED")
		producer := f.login("n1", f.Token)
		producer.produce("t", one("a"), nil)
		producer.produce("u", one("b"), nil)
		equal(t, "news after a record in each topic", s.news(s.poll(0)), "t/0 TOPIC_AUTHORIZATION_FAILED, u/0=b")
	})
}

// The connection returns to its earlier token when the later one expires.
func TestFetchSessionNoticesAReplacedToken(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1, inMemory)
		c := f.login("n1", f.Mint(grant("stream.subscribe", "other")))
		wantCode(t, c.authenticate("PLAIN", "\x00dev\x00"+f.MintFor(62*time.Second, grant("stream.subscribe", "t"))).ErrorCode, nil)
		s, _ := c.openSession(fetchRequest("t", 0, 0))
		for began := time.Now(); time.Since(began) < 5*time.Minute; {
			news := s.news(s.poll(time.Second / 2))
			if code := s.listOffset("t", -1).ErrorCode; code != 0 {
				wantCode(t, code, kerr.TopicAuthorizationFailed)
				equal(t, "news of the next fetch", s.news(s.poll(0)), "t/0 TOPIC_AUTHORIZATION_FAILED")
				return
			}
			equal(t, "news while the token is valid", news, "")
		}
		t.Fatal("ListOffsets: got no error after 5 minutes, want an expired permission")
	})
}

func TestFetchSessionNoticesALeaderMove(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		leader, follower := f.createOrders()
		producer := f.login(follower.Name, f.Token)
		next := producer.produce("orders", one("a"), nil) + 1
		s, _ := f.login(leader.Name, f.Token).openSession(fetchRequest("orders", next, 0))
		s.settle()
		s.begin(4 * time.Second)
		f.transferOrders(follower)
		equal(t, "news of a long poll", s.news(s.finish()), "orders/0 NOT_LEADER_FOR_PARTITION")

		producer.produce("orders", one("b"), nil)
		news := s.news(s.poll(time.Second))
		if strings.Contains(news, "NOT_LEADER") { // the first error can precede the election, and then a redirect follows
			news = s.news(s.poll(time.Second))
		}
		equal(t, "news for a consumer that stays", news, "orders/0=b")
	}, withOneGroup)
}

func TestFetchSessionLeavesAFeedWhenItsBrokerBecomesTheLeader(t *testing.T) {
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		_, follower := f.createOrders()
		producer := f.login(follower.Name, f.Token)
		s, _ := f.login(follower.Name, f.Token).openSession(fetchRequest("orders", producer.produce("orders", one("a"), nil)+1, 0))
		s.settle()
		f.transferOrders(follower)
		before := f.metric(follower.Name, visitedPartitions)
		s.poll(0)
		equal(t, "partitions visited after the move", f.metric(follower.Name, visitedPartitions)-before, 1)
		producer.produce("orders", one("b"), nil)
		equal(t, "news", s.news(s.poll(0)), "orders/0=b")
	}, withOneGroup, withSharedAddress)
}

func TestFetchSessionOnAFollower(t *testing.T) {
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		leader, follower := f.createOrders()
		producer := f.login(leader.Name, f.Token)
		req := fetchRequest("orders", producer.produce("orders", one("a"), nil)+1, 0)
		atLeader, _ := f.login(leader.Name, f.Token).openSession(req)
		atLeader.settle()
		atLeader.req.Rack = follower.Config.Cluster.Zone
		equal(t, "news at the leader after a change of rack", atLeader.news(atLeader.poll(0)), "orders/0 redirected")

		req.Rack = follower.Config.Cluster.Zone
		s, _ := f.login(follower.Name, f.Token).openSession(req)
		s.settle()
		s.begin(4 * time.Second)
		next := producer.produce("orders", one("b"), nil) + 1
		equal(t, "news at the follower", s.news(s.finish()), "orders/0=b")
		equal(t, "feeds", f.metricSum("felix_relay_upstream_subscriptions"), 0)

		s.seek("orders", 0, next).poll(0)
		f.cutOff(follower)
		news := ""
		for began := time.Now(); news == "" && time.Since(began) < 10*time.Second; {
			news = s.news(s.poll(time.Second))
		}
		equal(t, "news at an isolated follower", news, "orders/0 NOT_LEADER_FOR_PARTITION")
	}, withOneGroup, inOwnZone, func(cfg *broker.Config) { cfg.Kafka.FollowerFetching = true })
}

// A broker that is cut off learns from the visits which of its clients need the shards that it cannot reach.
func TestFetchSessionVisitsAllPartitionsWhileItsBrokerIsCutOff(t *testing.T) {
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 3, durable)
		f.AwaitInSync()
		req := fetchRequest("t", 0, 0)
		c := f.login("n1", f.Token)
		metadata := c.metadata("t")
		for _, p := range metadata.Topics[0].Partitions {
			for _, b := range metadata.Brokers {
				if b.NodeID == p.Leader && fmt.Sprint(b.Host, ":", b.Port) == f.Node("n1").Config.Kafka.Advertise {
					req.Topics[0].Partitions[0].Partition = p.Partition
				}
			}
		}
		s, _ := c.openSession(req)
		f.cutOff(f.Node("n1"))
		s.settle()
		before := f.metric("n1", visitedPartitions)
		equal(t, "news of a local shard", s.news(s.poll(0)), "")
		equal(t, "visited partitions", f.metric("n1", visitedPartitions)-before, 1)
	})
}

// The relay's idle timeout exceeds one long poll, but not two.
func TestQuietPartitionKeepsItsFeed(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		f.AddRelay("r1", f.Nodes(), withKafka, func(cfg *broker.Config) { cfg.Relay.IdleTimeout = broker.Duration(12 * time.Second) }).Start()
		s, _ := f.login("r1", f.Token).openSession(fetchRequest("t", 0, 0))
		for range 20 {
			equal(t, "news of an idle session", s.news(s.poll(10*time.Second)), "")
		}
		equal(t, "feeds started", f.metric("n1", "felix_subscriptions_started_total"), 1)
		s.begin(10 * time.Second)
		f.login("n1", f.Token).produce("t", one("a"), nil)
		equal(t, "news", s.news(s.finish()), "t/0=a")
	})
}

func TestPartitionsOfASessionTakeTurns(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 7, inMemory)
		producer := f.login("n1", f.Token)
		s, _ := f.login("n1", f.Token).openSession(wideFetch("t", 2))
		s.settle()
		for p := int32(2); p < 7; p++ { // the first turn closes the readers of the quiet partitions
			s.seek("t", p, 0)
		}
		s.poll(0)
		for p := range int32(7) {
			s.begin(9 * time.Second)
			began := time.Now()
			time.Sleep(100 * time.Millisecond)
			producer.produceTo("t", p, "a")
			news := s.news(s.finish())
			if news == "" { // the partition was not in the last turn
				news = s.news(s.poll(9 * time.Second))
			}
			equal(t, "news", news, fmt.Sprintf("t/%d=a", p))
			equal(t, "simulated seconds until the record", int(time.Since(began).Seconds()), 0)
			s.seek("t", p, 1)
		}
	}, func(cfg *broker.Config) { cfg.TenantLimits.Default.Subscriptions = 2 })
}

// Each response has capacity for one batch, as under a slow consumer's quota. The other partitions must not need
// another record to be visited.
func TestFetchSessionReturnsWhatAFullResponseLeftUnread(t *testing.T) {
	const partitions = 6
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", partitions)
		s, _ := f.login("n1", f.Token).openSession(wideFetch("t", partitions))
		s.settle()
		f.login("n1", f.Token).fillPartitions("t", partitions, strings.Repeat("x", 100<<10))
		s.req.MaxBytes = 1
		for unread := partitions; unread > 0; unread-- {
			var served []int32
			for _, topic := range s.poll(0).Topics {
				for _, p := range topic.Partitions {
					if len(p.RecordBatches) > 0 {
						served = append(served, p.Partition)
						s.seek("t", p.Partition, 1)
					}
				}
			}
			equal(t, fmt.Sprint("batches of a response while ", unread, " are unread"), len(served), 1)
		}
		equal(t, "news at the end", s.news(s.poll(0)), "")
	})
}

func withLittleMemory(cfg *broker.Config) { cfg.Limits.MemoryBytes = 256 << 20 }

func TestFullSessionCacheFallsBackToFullFetches(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		const charged = "felix_memory_used_bytes{subscriptions}"
		f.createStream("t", 1, inMemory)
		f.login("n1", f.Token).produce("t", one("a"), nil)
		idle, _ := f.login("n1", f.Token).openSession(fetchRequest("t", 1, 0))
		active, _ := f.login("n1", f.Token).openSession(fetchRequest("t", 1, 0))
		active.poll(10 * time.Second)
		before := f.metric("n1", charged)

		release := f.fillSessionCache("n1")
		limit := int(f.Node("n1").Memory().Limit() / 32)
		if grown := f.metric("n1", charged) - before; grown > limit || grown < limit-8<<10 {
			t.Errorf("memory of a tenant's full cache: got %d more bytes, want nearly %d", grown, limit)
		}
		equal(t, "evicted sessions", f.metric("n1", evictedSessions), 1)
		equal(t, "news of the idle session", idle.news(idle.poll(0)), "FETCH_SESSION_ID_NOT_FOUND")
		equal(t, "news of the active session", active.news(active.poll(0)), "")
		refused := f.metric("n1", refusedSessions)
		resp := call[*kmsg.FetchResponse](idle.rawConn, fetchRequest("t", 0, 0))
		equal(t, "ID and news of a full fetch", fmt.Sprint(resp.SessionID, " ", idle.news(resp)), "0 t/0=a")
		equal(t, "refused sessions", f.metric("n1", refusedSessions)-refused, 1)
		active.seek(strings.Repeat("x", 2000), 0, 0)
		equal(t, "news of a session that outgrows the cache", active.news(active.poll(0)), "FETCH_SESSION_ID_NOT_FOUND")

		release()
		s, _ := idle.openSession(fetchRequest("t", 1, 0))
		s.begin(time.Second)
		f.login("n1", f.Token).produce("t", one("b"), nil)
		equal(t, "news of a new session", s.news(s.finish()), "t/0=b")
		_, _ = idle.Close(), active.Close()
		time.Sleep(time.Second)
		equal(t, "memory after all connections have closed", f.metric("n1", charged), 0)
	}, withLittleMemory)
}

func TestFranzGoKeepsUsingSessionsThroughALeaderMoveAndAnEviction(t *testing.T) {
	testkit.Raced(t)
	const partitions = 4
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", partitions)
		f.AwaitInSync()
		leader := f.leaderOf(0)
		f.transferOrders(leader)
		consumer := f.client(kgo.ConsumeTopics("orders"), kgo.FetchMaxWait(time.Second))
		sent := 0
		produce := func(at *simcluster.Node) {
			sent++
			f.login(at.Name, f.Token).produceTo("orders", int32(sent%partitions), fmt.Sprint(sent))
		}
		wantNext := func() {
			t.Helper()
			var values []string
			for _, r := range consume(t, consumer, 1) {
				values = append(values, string(r.Value))
			}
			equal(t, "consumed values", values, []string{fmt.Sprint(sent)})
		}
		exchange := func(when string, at *simcluster.Node) {
			t.Helper()
			before := brokertest.Metric(t, at, incrementalFetches)
			for range 2 * partitions {
				produce(at)
				wantNext()
			}
			if got := brokertest.Metric(t, at, incrementalFetches) - before; got < partitions {
				t.Fatalf("incremental fetches %s: got %v, want at least %d", when, got, partitions)
			}
		}
		exchange("at first", leader)

		next := f.Members()[0]
		if next == leader {
			next = f.Members()[1]
		}
		f.transferOrders(next)
		exchange("after the move", next)

		produce(next) // the client stops fetching until this record is polled
		time.Sleep(11 * time.Second)
		f.fillSessionCache(next.Name)()
		equal(t, "evicted sessions", f.metric(next.Name, evictedSessions), 1)
		wantNext()
		exchange("after the eviction", next)
	}, withOneGroup, withLittleMemory)
}
