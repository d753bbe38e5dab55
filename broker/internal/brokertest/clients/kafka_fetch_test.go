package clients

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// Without TLS, a response alternates between copied bytes and large batches that are written from the cache.
func TestPlaintextFetchMixesSmallAndLargeBatches(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		socket, err := f.Net.Host(simcluster.ClientHost).DialContext(t.Context(), "tcp", f.Node("n1").Config.Kafka.Listen)
		testkit.Must(t, err)
		defer socket.Close()
		c := &rawConn{Conn: socket, t: t}
		wantCode(t, c.authenticate("PLAIN", "\x00"+simcluster.Tenant+"\x00"+f.Token).ErrorCode, nil)
		values := []string{"a", strings.Repeat("b", 70<<10), strings.Repeat("c", 5<<10), "d", strings.Repeat("e", 5<<10)}
		for _, topic := range []string{"t", "u"} {
			f.createStream(topic, 1)
			for i, value := range values {
				c.produce(topic, one(value), nil)
				c.fetch(topic, int64(i)) // caches the record as a separate batch
			}
		}
		req := fetchRequest("t", 0, 0)
		req.Topics = append(req.Topics, fetchRequest("u", 0, 0).Topics...)
		for req.Version = 4; req.Version <= 12; req.Version++ {
			topics := call[*kmsg.FetchResponse](c, req).Topics
			for i := range req.Topics {
				if valuesOf(t, topics[i].Partitions[0]) != strings.Join(values, " ") {
					t.Errorf("version %d returned other values for topic %d", req.Version, i)
				}
			}
		}
	}, func(cfg *broker.Config) { cfg.Kafka.Plaintext = true })
}

func TestLongPollWakesAfterTopicIsRecreated(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		producer, c := f.login("n1", f.Token), f.login("n1", f.Token)
		for range 2 {
			f.createStream("t", 1)
			for _, value := range []string{"a", "b"} {
				req := fetchRequest("t", c.listOffset("t", -1).Offset, 9*time.Second)
				c.send(req)
				time.Sleep(time.Second)
				producer.produce("t", one(value), nil)
				equal(t, "long poll", valuesOf(t, receive[*kmsg.FetchResponse](c, req).Topics[0].Partitions[0]), value)
			}
			deleted := call[*kmsg.DeleteTopicsResponse](producer, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"t"}, TimeoutMillis: 5000})
			wantCode(t, deleted.Topics[0].ErrorCode, nil)
		}
	})
}

// Batches are converted in pooled buffers, which must not be reused before they are forwarded and committed.
func TestPipelinedBatchesKeepTheirValues(t *testing.T) {
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		var values []string
		for _, n := range f.Members() {
			c := f.login(n.Name, f.Token)
			time.Sleep(time.Second) // every broker learns of the stream
			const letters = "abcdefgh"
			for _, letter := range letters {
				values = append(values, n.Name+string(letter))
				c.send(produceRequest("t", one(values[len(values)-1])))
			}
			for range letters {
				wantCode(t, receive[*kmsg.ProduceResponse](c, produceRequest("t", nil)).Topics[0].Partitions[0].ErrorCode, nil)
			}
		}
		equal(t, "values", valuesOf(t, f.login("n1", f.Token).fetch("t", 0)), strings.Join(values, " "))
	})
}
