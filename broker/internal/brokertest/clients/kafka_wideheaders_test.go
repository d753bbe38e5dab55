package clients

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// wideHeaders exceeds every limit of a native publish. A third of the values are null, and a third are empty.
func wideHeaders() []kgo.RecordHeader {
	headers := []kgo.RecordHeader{{}, {Key: strings.Repeat("n", 300), Value: bytes.Repeat([]byte("trace "), 12_000)}, {Key: "é"}}
	for i := range 99 {
		headers = append(headers, kgo.RecordHeader{Key: fmt.Sprint("h", i%7), Value: [][]byte{nil, {}, {byte(i)}}[i%3]})
	}
	return headers
}

// withHeaders returns a batch of count records with the same headers.
func withHeaders(count int32, headers ...kmsg.Header) []byte {
	return newBatch(nil, func(b *kmsg.RecordBatch) {
		b.NumRecords, b.LastOffsetDelta = count, count-1
		for i := range count {
			r := kmsg.Record{OffsetDelta: i, Value: []byte("v"), Headers: headers}
			r.Length = int32(len(r.AppendTo(nil)) - 1)
			b.Records = r.AppendTo(b.Records)
		}
	})
}

func TestWideHeadersReachKafkaAndNativeReaders(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("memory", 1, func(s *admin.StreamSpec) { s.Durability = "Memory" })
		wantCode(t, f.login("n1", f.Token).createTopic(kmsg.CreateTopicsRequestTopic{Topic: "compacted", NumPartitions: 1, Configs: []kmsg.CreateTopicsRequestTopicConfig{
			{Name: "cleanup.policy", Value: new("compact")},
			{Name: "segment.ms", Value: new("1000")},
			{Name: "max.compaction.lag.ms", Value: new("1000")},
		}}), nil)
		for topic, retained := range map[string]int{"memory": 4, "compacted": 2} {
			for i, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.SnappyCompression()} {
				r := kgo.Record{Topic: topic, Key: []byte{byte(i)}, Value: []byte("v"), Headers: wideHeaders()}
				testkit.Must(t, f.client(kgo.ProducerBatchCompression(codec)).ProduceSync(t.Context(), new(r), new(r)).FirstErr())
			}
			time.Sleep(12 * time.Second)
			for _, r := range consume(t, f.client(kgo.ConsumeTopics(topic)), retained) {
				equal(t, "headers fetched from "+topic, r.Headers, wideHeaders())
			}
			page, _, err := f.Node("n1").Client().Read(t.Context(), client.Stream{Namespace: "default", Name: topic}, client.ReadConfig{})
			testkit.Must(t, err)
			equal(t, "records in "+topic, len(page), retained)
			var got []kgo.RecordHeader
			for _, h := range page[0].Metadata.Headers {
				got = append(got, kgo.RecordHeader{Key: h.Name, Value: h.Value})
			}
			equal(t, "headers in a page of "+topic, got, wideHeaders())
		}
	})
}

func TestHTTPReportsOmittedHeaders(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		c := f.login("n1", f.Token)
		for _, headers := range [][]kmsg.Header{make([]kmsg.Header, 1024), make([]kmsg.Header, 5024), {{Key: strings.Repeat("n", 300_000)}}} {
			c.produce("t", withHeaders(1, headers...), nil)
		}
		page := f.request(http.MethodGet, f.Node("n1").Broker().HTTPURL()+"/v1/streams/dev/default/t/records?from=0", "")
		for text, want := range map[string]int{
			`{"name":"","value":"","null":true}`: 2048, `"payload":"v"`: 3, "omitted": 2,
			`{"name":"felix-headers-omitted","value":"4000"}]`: 1, `[{"name":"felix-headers-omitted","value":"1"}]`: 1,
		} {
			equal(t, "occurrences of "+text, strings.Count(page, text), want)
		}
	}, func(cfg *broker.Config) { cfg.HTTP = &broker.HTTP{Listen: "127.0.0.1:5080", Plaintext: true} })
}

func TestWideHeadersCountTowardSizeLimits(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		c := f.login("n1", f.Token)
		c.produce("t", withHeaders(1, kmsg.Header{Value: make([]byte, 1000)}), kerr.MessageTooLarge)
		c.produce("t", withHeaders(3, kmsg.Header{Value: make([]byte, 900)}), kerr.MessageTooLarge)
		c.produce("t", withHeaders(1, make([]kmsg.Header, 100)...), kerr.MessageTooLarge)
		c.produce("t", withHeaders(1, kmsg.Header{Key: "\xff"}), kerr.InvalidRecord)
		equal(t, "offset of the first batch that fits", c.produce("t", withHeaders(2, kmsg.Header{Value: make([]byte, 900)}), nil), 0)
		c.produce("t", withHeaders(1, kmsg.Header{Key: "within the native limits", Value: make([]byte, 5000)}), nil)
	}, func(cfg *broker.Config) { cfg.Limits.MaxRecordBytes, cfg.Limits.MaxBatchBytes = 1000, 2000 })
}

func TestWideHeadersRequireFinalizing(t *testing.T) {
	testkit.Raced(t)
	logged, count := captureLog(t)
	simulateUnfinalized(t, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		f.login("n1", f.Token).produce("t", withHeaders(1, kmsg.Header{Key: "trace", Value: make([]byte, 70_000)}), kerr.InvalidRecord)
		equal(t, "log lines with the reason", count("Kafka headers beyond the native limits"), 1)
	}, logged)
}
