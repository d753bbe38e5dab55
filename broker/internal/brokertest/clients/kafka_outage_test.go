package clients

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// shardOutage is a topic "orders" of Durable shards, one of whose owners a test stops.
type shardOutage struct {
	broker, victim *simcluster.Node
	site           *simcluster.Node // broker, or its relay
	down           []bool           // whether victim owns each partition
	stop           func()           // stops victim
}

// forEachOutage runs a test through a broker and through a relay, with a victim that is killed or powered off.
func forEachOutage(t *testing.T, shards int, test func(*testing.T, *kafkaFixture, shardOutage), change ...func(*broker.Config)) {
	t.Helper()
	t.Parallel()
	ends := map[string]func(*simcluster.Node){"killed": (*simcluster.Node).Kill, "powered off": (*simcluster.Node).PowerOff}
	for _, site := range []string{"broker", "relay"} {
		for how, end := range ends {
			t.Run(site+"/"+how, func(t *testing.T) {
				simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
					f.createStream("orders", uint32(shards), func(s *admin.StreamSpec) { s.Durability = "Durable" })
					at, victim := f.coordinator()
					o := shardOutage{broker: at, victim: victim, site: at, stop: func() { end(victim) }}
					for p := range shards {
						o.down = append(o.down, f.leaderOf(p) == victim)
					}
					if site == "relay" {
						o.site = f.AddRelay("r1", []*simcluster.Node{at}, withKafka).Start()
					}
					test(t, f, o)
				}, change...)
			})
		}
	}
}

// Responses are sent in order, and librdkafka retries a failed partition on the connection that serves the others.
func TestRetriesForAnUnavailableShardDoNotDelayOtherPartitions(t *testing.T) {
	testkit.Long(t)
	forEachOutage(t, consumedShards, testShardOutage, withSharedAddress) // otherwise the consumer is sent to the leaders
}

const consumedShards, producedShards = 12, 6

func testShardOutage(t *testing.T, f *kafkaFixture, o shardOutage) {
	const shards = consumedShards
	producer := f.login(o.broker.Name, f.Token)
	m := f.groupMember(o.site.Name, f.Token)
	fetch := fetchRequest("orders", 0, 500*time.Millisecond)
	fetch.Topics[0].Partitions = nil
	for p := range int32(shards) {
		req := produceRequest("orders", one("a"))
		req.Topics[0].Partitions[0].Partition = p
		wantCode(t, call[*kmsg.ProduceResponse](producer, req).Topics[0].Partitions[0].ErrorCode, nil)
		fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, kmsg.FetchRequestTopicPartition{Partition: p, PartitionMaxBytes: 1 << 20})
	}
	// round sends a consumer's requests, and returns the time that they took and the codes of each partition.
	round := func() (took time.Duration, codes [shards][3]int16) {
		time.Sleep(500 * time.Millisecond)
		began := time.Now()
		m.metadata("orders")
		for p := range int32(shards) {
			codes[p][0] = call[*kmsg.ListOffsetsResponse](m.rawConn, &kmsg.ListOffsetsRequest{Version: 6, Topics: []kmsg.ListOffsetsRequestTopic{
				{Topic: "orders", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: p, Timestamp: -2}}},
			}}).Topics[0].Partitions[0].ErrorCode
			codes[p][1] = m.commit("orders", p, 1, "")
		}
		for p, got := range call[*kmsg.FetchResponse](m.rawConn, fetch).Topics[0].Partitions {
			if codes[p][2] = got.ErrorCode; got.ErrorCode == 0 {
				equal(t, "fetched values", valuesOf(t, got), "a")
			}
		}
		return time.Since(began), codes
	}
	o.stop()
	if took, _ := round(); took > 10*time.Second {
		t.Errorf("the first round took %v", took)
	}
	round()
	const rounds = 30
	var total time.Duration
	for range rounds {
		took, codes := round()
		total += took
		for p, got := range codes {
			var want [3]int16
			if o.down[p] {
				want = [3]int16{kerr.NotLeaderForPartition.Code, kerr.CoordinatorLoadInProgress.Code, kerr.NotLeaderForPartition.Code}
			}
			equal(t, fmt.Sprint("codes of partition ", p), got, want)
		}
	}
	if total/rounds > 200*time.Millisecond {
		t.Errorf("a round took %v on average", total/rounds)
	}
	o.victim.Start()
	for deadline := time.Now().Add(30 * time.Second); ; {
		if _, codes := round(); codes == [shards][3]int16{} {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("after the restart, the codes are %v", codes)
		}
	}
}

func TestProduceToAnUnavailableShardDoesNotDelayOtherPartitions(t *testing.T) {
	testkit.Long(t)
	forEachOutage(t, producedShards, testProduceOutage)
}

func testProduceOutage(t *testing.T, f *kafkaFixture, o shardOutage) {
	const shards = producedShards
	c := f.login(o.site.Name, f.Mint(grant("stream.publish", "orders"))) // the probes must not need stream.read
	request := func(p int, sequence int32) *kmsg.ProduceRequest {
		req := produceRequest("orders", one(fmt.Sprint(sequence), sequenced(0, sequence)))
		req.Topics[0].Partitions[0].Partition = int32(p)
		return req
	}
	// round pipelines one request for each partition, as librdkafka does.
	round := func(sequence func(p int) int32) (took time.Duration, codes [shards]int16) {
		time.Sleep(200 * time.Millisecond)
		began := time.Now()
		for p := range shards {
			c.send(request(p, sequence(p)))
		}
		for p := range shards {
			codes[p] = receive[*kmsg.ProduceResponse](c, request(p, 0)).Topics[0].Partitions[0].ErrorCode
		}
		return time.Since(began), codes
	}
	c.metadata("orders")
	o.stop()
	round(func(int) int32 { return 0 })
	const rounds = 50
	var total time.Duration
	for i := range int32(rounds) {
		took, codes := round(func(p int) int32 {
			if o.down[p] {
				return 0
			}
			return i + 1
		})
		total += took
		for p, code := range codes {
			if o.down[p] != (code != 0) || o.down[p] && !kerr.IsRetriable(kerr.ErrorForCode(code)) {
				t.Fatalf("partition %d (down: %v) got code %d", p, o.down[p], code)
			}
		}
	}
	if total/rounds > 50*time.Millisecond {
		t.Errorf("a round took %v on average", total/rounds)
	}
	o.victim.Start()
	time.Sleep(15 * time.Second)
	p := slices.Index(o.down, true)
	produce := func(sequence int32) int16 {
		return call[*kmsg.ProduceResponse](c, request(p, sequence)).Topics[0].Partitions[0].ErrorCode
	}
	wantCode(t, produce(1), kerr.NotEnoughReplicas) // it must not overtake the rejected batch
	wantCode(t, produce(0), nil)
	wantCode(t, produce(1), nil)
}
