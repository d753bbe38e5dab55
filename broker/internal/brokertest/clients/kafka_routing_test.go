package clients

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// partitioners has franz-go's default, and its equivalent of librdkafka's.
var partitioners = map[client.Routing]kgo.Partitioner{
	client.RoutingMurmur2: kgo.StickyKeyPartitioner(nil),
	client.RoutingCRC32:   kgo.StickyKeyPartitioner(kgo.SaramaHasher(crc32.ChecksumIEEE)),
}

func TestKafkaRoutingsMatchPartitioners(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	for routing, partitioner := range partitioners {
		p := partitioner.ForTopic("t")
		for i := range 41 * 256 {
			key, shards := make([]byte, i%41), client.Shards{Count: uint32(1 + i%256), Routing: routing}
			_, _ = random.Read(key)
			if got, want := shards.ShardOf(key), p.Partition(&kgo.Record{Key: key}, int(shards.Count)); int(got) != want {
				t.Fatalf("shard of key %x in %+v: got %d, want %d", key, shards, got, want)
			}
		}
	}
}

func TestKafkaRoutingGivesAKeyOnePartition(t *testing.T) {
	for routing, partitioner := range partitioners {
		t.Run(routing.String(), func(t *testing.T) {
			simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
				c := f.login("n1", f.Token)
				wantCode(t, c.createTopic(topicWith("t", "felix.routing="+routing.String())), nil)
				wantCode(t, c.growTopic("t", 5), nil)
				producer := f.client(kgo.RecordPartitioner(partitioner))
				native := []*client.Client{f.Node("n1").Client(), f.AddRelay("relay", []*simcluster.Node{f.Node("n1")}).Start().Client()}
				for i := range 12 {
					key := fmt.Append(nil, "key", i)
					first, err := native[i%2].Publish(t.Context(), client.Stream{Namespace: "default", Name: "t"}, client.Message{Key: key})
					testkit.Must(t, err)
					second, err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: key}).First()
					testkit.Must(t, err)
					if uint64(second.Offset) != first.Offset+1 {
						t.Errorf("produce %s: got partition %d and offset %d, want offset %d, after the native record", key, second.Partition, second.Offset, first.Offset+1)
					}
				}
			})
		})
	}
}

func defaultCRC32(cfg *broker.Config) { cfg.Kafka.DefaultRouting = "crc32" }

// wantDefaultRouting creates one topic explicitly and one automatically.
func (c *rawConn) wantDefaultRouting(want string) {
	c.t.Helper()
	wantCode(c.t, c.createTopic(topicWith("created")), nil)
	call[*kmsg.MetadataResponse](c, &kmsg.MetadataRequest{Version: 8, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("automatic")}}})
	c.wantConfigs("created", "felix.routing="+want)
	c.wantConfigs("automatic", "felix.routing="+want)
}

func TestRoutingIsChosenAtCreation(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		c.wantDefaultRouting("crc32")
		wantCode(t, c.createTopic(topicWith("t", "felix.routing=md5")), kerr.InvalidConfig)
		wantCode(t, c.createTopic(topicWith("t", "felix.routing=modulo")), nil)
		wantCode(t, c.setConfig("t", "felix.routing", "modulo"), nil)
		wantCode(t, c.setConfig("t", "felix.routing", "crc32"), kerr.InvalidConfig)
		wantCode(t, c.replaceConfigs("t"), nil)
		c.wantConfigs("t", "felix.routing=modulo")
		f.createStream("native", 1)
		c.wantConfigs("native", "felix.routing=modulo")
	}, autoCreate, defaultCRC32)
}

func TestKafkaRoutingRequiresVersion9(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		c.wantDefaultRouting("modulo")
		wantCode(t, c.createTopic(topicWith("t", "felix.routing=crc32")), kerr.PolicyViolation)
		if _, _, err := f.Node("n1").Admin().CreateStream(t.Context(), admin.StreamSpec{Name: topicName("t"), Routing: "crc32"}, ""); err == nil {
			t.Error("create a stream with crc32: got no error, want not_finalized")
		}
	}, autoCreate, defaultCRC32, func(cfg *broker.Config) { cfg.Tuning.FormatVersion = 8 })
}
