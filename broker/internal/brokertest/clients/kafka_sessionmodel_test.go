package clients

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
)

type modelPartition struct {
	topic string
	index int32
}

// modelConsumer consumes like a Kafka client, either in a fetch session or with full fetches.
type modelConsumer struct {
	*rawSession

	incremental bool
	positions   map[modelPartition]int64 // of the partitions that are not paused
	sent        map[modelPartition]int64 // the positions that the session has

	// These are the results since the last comparison, and the last high watermarks.
	received map[modelPartition][]string
	ends     map[modelPartition]int64
}

func newModelConsumer(c *rawConn, incremental bool) *modelConsumer {
	return &modelConsumer{
		rawSession: &rawSession{rawConn: c, req: &kmsg.FetchRequest{Version: 12, ReplicaID: -1, MinBytes: 1}}, incremental: incremental,
		positions: map[modelPartition]int64{}, received: map[modelPartition][]string{}, ends: map[modelPartition]int64{},
	}
}

func (m *modelConsumer) beginFetch(order []modelPartition, maxBytes int32, wait time.Duration) {
	if !m.incremental {
		m.req.SessionID, m.req.SessionEpoch = 0, -1
	}
	if m.req.SessionEpoch <= 0 {
		m.sent = nil
	}
	for _, p := range order {
		offset, wanted := m.positions[p]
		last, known := m.sent[p]
		if wanted && (!known || last != offset) {
			m.seek(p.topic, p.index, offset)
		} else if known && !wanted {
			m.forget(p.topic, p.index)
		}
	}
	m.sent, m.req.MaxBytes = maps.Clone(m.positions), maxBytes
	m.begin(wait)
}

// finishFetch applies the response, and reports whether another fetch may return more.
func (m *modelConsumer) finishFetch() (more bool) {
	resp := m.finish()
	wantCode(m.t, resp.ErrorCode, nil)
	equal(m.t, "response has a session", resp.SessionID != 0, m.incremental)
	for _, topic := range resp.Topics {
		for _, result := range topic.Partitions {
			p := modelPartition{topic.Topic, result.Partition}
			switch result.ErrorCode {
			case 0:
				parsed, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &result, kafkatest.Decompressor{}, nil)
				for _, r := range parsed.Records {
					m.received[p] = append(m.received[p], fmt.Sprintf("%d=%s", r.Offset, r.Value))
					m.positions[p], more = next, true
				}
				m.ends[p] = result.HighWatermark
			case kerr.OffsetOutOfRange.Code:
				m.received[p] = append(m.received[p], "out of range")
				delete(m.positions, p)
			default:
				wantCode(m.t, result.ErrorCode, kerr.NotLeaderForPartition)
				more = true
			}
		}
	}
	return more
}

// sessionModel applies random operations to two consumers, of which one uses a session.
type sessionModel struct {
	f          *kafkaFixture
	random     *rand.Rand
	producer   *rawConn
	partitions []modelPartition
	offsets    map[modelPartition][]int64 // of the records produced
	consumers  [2]*modelConsumer          // with full fetches, and with a session
}

func (m *sessionModel) pick() modelPartition { return m.partitions[m.random.IntN(len(m.partitions))] }

func (m *sessionModel) produce() {
	for range 1 + m.random.IntN(4) {
		p := m.pick()
		m.offsets[p] = append(m.offsets[p], m.producer.produceTo(p.topic, p.index, fmt.Sprint(m.random.Uint32())))
	}
}

// step applies one operation and describes it.
func (m *sessionModel) step() string {
	p, session := m.pick(), m.consumers[1]
	var offset int64 // of a random record of p
	if all := m.offsets[p]; len(all) > 0 {
		offset = all[m.random.IntN(len(all))]
	}
	switch n := m.random.IntN(20); {
	case n < 5:
		m.produce()
		return "produce between fetches"
	case n < 10:
		session.req.MinBytes = 1 + int32(m.random.IntN(2))*200
		session.beginFetch(m.partitions, 1<<20, time.Second)
		time.Sleep(time.Duration(m.random.IntN(3)) * time.Millisecond)
		m.produce()
		session.finishFetch()
		session.req.MinBytes = 1
		return "produce during a long poll"
	case n < 13:
		for _, c := range m.consumers {
			c.positions[p] = offset
		}
		return fmt.Sprint("seek ", p, " to ", offset)
	case n < 14:
		for _, c := range m.consumers {
			delete(c.positions, p)
		}
		return fmt.Sprint("pause ", p)
	case n < 15 && len(m.f.Nodes()) == 1: // whether a fed shard still has removed records depends on when it is read
		m.produce()
		m.producer.trimTo(p.topic, p.index, offset)
		return fmt.Sprint("produce, and trim ", p, " to ", offset)
	case n < 15 && len(m.f.Members()) > 0:
		to := m.f.Members()[m.random.IntN(len(m.f.Members()))]
		session.beginFetch(m.partitions, 1<<20, time.Second)
		m.f.transferOrders(to)
		m.produce()
		session.finishFetch()
		time.Sleep(5 * time.Second) // feeds find the new leader; until then, each fetch may see other records
		return "move the leader to " + to.Name
	case n < 16:
		session.req.SessionEpoch = 0
		return "replace the session"
	case n < 17:
		wantCode(m.f.t, session.authenticate("PLAIN", "\x00dev\x00"+m.f.Token).ErrorCode, nil)
		return "authenticate again"
	default:
		pause := time.Duration(m.random.IntN(12_000)) * time.Millisecond
		time.Sleep(pause)
		return fmt.Sprint("wait ", pause)
	}
}

// compare lets both consumers fetch until a response has no records, and compares what they have received.
func (m *sessionModel) compare(after string) {
	time.Sleep(20 * time.Millisecond) // fed shards catch up
	maxBytes := []int32{1, 200, 1 << 20}[m.random.IntN(3)]
	for _, c := range m.consumers {
		for fetches, more := 0, true; more; fetches++ {
			if fetches == 1000 {
				m.f.t.Fatalf("%s: got records or errors in %d fetches, want an end", after, fetches)
			}
			c.beginFetch(m.partitions, maxBytes, 5*time.Millisecond)
			more = c.finishFetch()
		}
	}
	full, session := m.consumers[0], m.consumers[1]
	for _, p := range m.partitions {
		if !slices.Equal(session.received[p], full.received[p]) {
			m.f.t.Fatalf("%s: records of %v: got %q in the session, want %q", after, p, session.received[p], full.received[p])
		}
		if _, fetched := full.positions[p]; fetched && session.ends[p] != full.ends[p] {
			m.f.t.Fatalf("%s: high watermark of %v: got %d in the session, want %d", after, p, session.ends[p], full.ends[p])
		}
	}
	clear(full.received)
	clear(session.received)
}

func TestSessionYieldsTheRecordsOfFullFetches(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, node string
		brokers    int
		change     func(*broker.Config)
	}{
		{"standalone", "n1", 1, func(*broker.Config) {}},
		{"turns", "n1", 1, func(cfg *broker.Config) { cfg.TenantLimits.Default.Subscriptions = 9 }},
		{"relay", "r1", 1, func(*broker.Config) {}},
		{"cluster behind a load balancer", "n1", 3, withSharedAddress},
	} {
		t.Run(tc.name, func(t *testing.T) {
			simulateKafka(t, tc.brokers, func(t *testing.T, f *kafkaFixture) {
				if tc.node == "r1" {
					f.AddRelay("r1", f.Nodes(), withKafka).Start()
				}
				m := &sessionModel{f: f, random: rand.New(rand.NewPCG(testkit.Seed(t), 0)), offsets: map[modelPartition][]int64{}}
				m.producer = f.login("n1", f.Token)
				m.consumers = [2]*modelConsumer{newModelConsumer(f.login(tc.node, f.Token), false), newModelConsumer(f.login(tc.node, f.Token), true)}
				for _, topic := range []string{"orders", "t"} {
					f.createStream(topic, 3)
					for i := range int32(3) {
						p := modelPartition{topic, i}
						m.partitions = append(m.partitions, p)
						m.consumers[0].positions[p], m.consumers[1].positions[p] = 0, 0
					}
				}
				if tc.brokers > 1 {
					f.AwaitInSync()
				}
				m.compare("at the start")
				for i := range 120 {
					m.compare(fmt.Sprintf("step %d (%s)", i, m.step()))
				}
			}, withOneGroup, tc.change)
		})
	}
}
