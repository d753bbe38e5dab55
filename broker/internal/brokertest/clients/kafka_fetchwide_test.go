package clients

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/internal/testkit"
)

func wideFetch(topic string, partitions int32) *kmsg.FetchRequest {
	req := fetchRequest(topic, 0, time.Second)
	for p := int32(1); p < partitions; p++ {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.FetchRequestTopicPartition{Partition: p, PartitionMaxBytes: 1 << 20})
	}
	return req
}

func TestConsumerOfMorePartitionsThanSubscriptionsPerConnection(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		topics, c := strings.Fields("a b c d e"), f.login("n1", f.Token)
		for _, topic := range topics {
			f.createStream(topic, 220, func(s *admin.StreamSpec) { s.Durability = "Memory" })
			c.fillPartitions(topic, 220, "x")
		}
		equal(t, "consumed records", len(consume(t, f.client(kgo.ConsumeTopics(topics...)), 1100)), 1100)
	})
}

func TestPartitionsTakeTurnsAtTheTenantLimit(t *testing.T) {
	testkit.Raced(t)
	const partitions = 7
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", partitions)
		f.AwaitInSync()
		c := f.login("n1", f.Token)
		c.fillPartitions("t", partitions, "a")
		req := wideFetch("t", partitions)
		for range 3 {
			for _, p := range call[*kmsg.FetchResponse](c, req).Topics[0].Partitions {
				equal(t, fmt.Sprint("records of partition ", p.Partition), valuesOf(t, p), "a")
			}
		}
		req.MaxBytes = 1 // each response has one batch
		served := make(map[int32]bool)
		for range 4 * partitions {
			for _, p := range call[*kmsg.FetchResponse](c, req).Topics[0].Partitions {
				if valuesOf(t, p) != "" {
					served[p.Partition] = true
				}
			}
		}
		equal(t, "partitions served by full responses", len(served), partitions)
		_, rest, _ := strings.Cut(f.request(http.MethodGet, "http://"+f.Node("n1").Config.Admin.Listen+"/metrics", ""), `="tenant_subscriptions"} `)
		equal(t, "counted rejections", strings.Fields(rest)[0], "1")

		f.Net.Delay("n1", "n2", 20*time.Millisecond, 0)
		f.Net.Delay("n1", "n3", 20*time.Millisecond, 0)
		req.MaxWaitMillis = 0
		for _, p := range call[*kmsg.FetchResponse](c, req).Topics[0].Partitions {
			req.Topics[0].Partitions[p.Partition].FetchOffset = p.HighWatermark
		}
		call[*kmsg.FetchResponse](c, req)
		began := time.Now()
		call[*kmsg.FetchResponse](c, req)
		equal(t, "simulated round trips to leaders in a continued fetch", int(time.Since(began)/(20*time.Millisecond)), 0)
	}, func(cfg *broker.Config) { cfg.TenantLimits.Default.Subscriptions = 2 })
}

// After service.MaxReaderWait, the remaining turns share the time that is left to locate their shards.
func TestLeaderChangeDoesNotFailTheLaterTurnsOfAFetch(t *testing.T) {
	const turns = 40
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", turns)
		f.createStream("far", 3*turns, func(s *admin.StreamSpec) { s.Durability = "Memory" })
		f.AwaitInSync()
		f.transferOrders(f.Node("n1"))
		far, err := f.Node("n1").Admin().Stream(t.Context(), topicName("far"))
		testkit.Must(t, err)

		// Each turn opens a local partition, and then one behind a slow link.
		req := fetchRequest("orders", 0, service.MaxReaderWait)
		req.Topics = nil
		add := func(topic string, partition int) {
			req.Topics = append(req.Topics, wideFetch(topic, 1).Topics[0])
			req.Topics[len(req.Topics)-1].Partitions[0].Partition = int32(partition)
		}
		for i, shard := range far.Shards {
			if turn := len(req.Topics) / 2; shard.Owner == "n3" && turn < turns {
				add("orders", turn)
				add("far", i)
			}
		}
		c := f.login("n1", f.Token)
		f.Net.Delay("n1", "n3", 150*time.Millisecond, 0)
		c.send(req)
		time.Sleep(service.MaxReaderWait)
		f.transferOrders(f.Node("n2"))

		var codes []int16
		for _, topic := range receive[*kmsg.FetchResponse](c, req).Topics {
			codes = append(codes, topic.Partitions[0].ErrorCode)
		}
		moved := slices.Index(codes, kerr.NotLeaderForPartition.Code)
		if moved < 0 || moved%2 != 0 || moved+4 > len(codes) {
			t.Fatalf("fetch during a leader change: got error codes %v, want the first error at a local partition before the last turn", codes)
		}
		equal(t, "error codes of the turn after the leader change", [2]int16(codes[moved+2:]), [2]int16{})
	}, withOneGroup, func(cfg *broker.Config) { cfg.TenantLimits.Default.Subscriptions = 2 })
}

func TestFullResponseReadsNoFurtherPartitions(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 20)
		c, req, size := f.login("n1", f.Token), wideFetch("t", 20), 0
		c.fillPartitions("t", 20, strings.Repeat("x", 1000))
		req.MaxBytes = 1500
		for _, p := range call[*kmsg.FetchResponse](c, req).Topics[0].Partitions {
			equal(t, "high watermark", p.HighWatermark, 1)
			size += len(p.RecordBatches)
		}
		_, rest, _ := strings.Cut(f.request(http.MethodGet, "http://"+f.Node("n1").Config.Admin.Listen+"/metrics", ""), "\nfelix_kafka_encoded_bytes_total ")
		equal(t, "encoded bytes", strings.Fields(rest)[0], fmt.Sprint(2*size)) // the second batch did not fit
	})
}

func TestFetchCanNameThousandsOfLongTopics(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		c, req := f.login("n1", f.Token), fetchRequest("t", 0, 0)
		c.produce("t", one("a"), nil)
		for i := range 5000 {
			req.Topics = append(req.Topics, fetchRequest(fmt.Sprintf("%0128d", i), 0, 0).Topics...)
		}
		equal(t, "records", valuesOf(t, call[*kmsg.FetchResponse](c, req).Topics[0].Partitions[0]), "a")
		equal(t, "records of another connection", valuesOf(t, f.login("n1", f.Token).fetch("t", 0)), "a") // unknown topics are no subscriptions
	}, func(cfg *broker.Config) { cfg.TenantLimits.Default.Subscriptions = 3 })
}
