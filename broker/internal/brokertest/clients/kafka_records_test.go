package clients

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/snappy"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/simcluster"
)

// newBatch returns an uncompressed batch without a producer ID, after the changes, with a correct length and checksum.
func newBatch(values []string, change ...func(*kmsg.RecordBatch)) []byte {
	b := kmsg.RecordBatch{Magic: 2, ProducerID: -1, NumRecords: int32(len(values)), LastOffsetDelta: int32(len(values) - 1)}
	for i, v := range values {
		r := kmsg.Record{OffsetDelta: int32(i), Key: []byte("key-" + v[:1]), Value: []byte(v)}
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records = r.AppendTo(b.Records)
	}
	for _, c := range change {
		c(&b)
	}
	return kafkatest.EncodeBatch(&b)
}

func one(value string, change ...func(*kmsg.RecordBatch)) []byte {
	return newBatch([]string{value}, change...)
}

func compressed(codec kgo.CompressionCodec) func(*kmsg.RecordBatch) {
	return func(b *kmsg.RecordBatch) {
		c, _ := kgo.DefaultCompressor(codec)
		data, kind := c.Compress(new(bytes.Buffer), b.Records)
		b.Records, b.Attributes = data, int16(kind)
	}
}

func sequenced(epoch int16, first int32) func(*kmsg.RecordBatch) {
	return func(b *kmsg.RecordBatch) { b.ProducerID, b.ProducerEpoch, b.FirstSequence = 7, epoch, first }
}

var codecs = []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}

func produceRequest(topic string, batch []byte) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: 9, Acks: -1, Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}}
}

// produce sends a batch to partition 0, checks the error code and returns the offset.
func (c *rawConn) produce(topic string, batch []byte, want *kerr.Error) int64 {
	c.t.Helper()
	p := call[*kmsg.ProduceResponse](c, produceRequest(topic, batch)).Topics[0].Partitions[0]
	if p.ErrorMessage != nil && want == nil {
		c.t.Log(*p.ErrorMessage)
	}
	if wantCode(c.t, p.ErrorCode, want); want != nil && p.BaseOffset != -1 {
		c.t.Fatalf("a rejected batch has offset %d", p.BaseOffset)
	}
	return p.BaseOffset
}

func fetchRequest(topic string, offset int64, wait time.Duration) *kmsg.FetchRequest {
	return &kmsg.FetchRequest{Version: 12, ReplicaID: -1, MaxWaitMillis: int32(wait.Milliseconds()), MinBytes: 1, MaxBytes: 1 << 20, Topics: []kmsg.FetchRequestTopic{
		{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: offset, PartitionMaxBytes: 1 << 20}}},
	}}
}

func (c *rawConn) fetch(topic string, offset int64) kmsg.FetchResponseTopicPartition {
	c.t.Helper()
	return call[*kmsg.FetchResponse](c, fetchRequest(topic, offset, time.Second)).Topics[0].Partitions[0]
}

// valuesOf returns the values of all records in the response, separated by spaces.
func valuesOf(t *testing.T, p kmsg.FetchResponseTopicPartition) string {
	t.Helper()
	parsed, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &p, kafkatest.Decompressor{}, nil)
	testkit.Must(t, parsed.Err)
	var values []string
	for _, r := range parsed.Records {
		values = append(values, string(r.Value))
	}
	return strings.Join(values, " ")
}

func (c *rawConn) listOffset(topic string, timestamp int64) kmsg.ListOffsetsResponseTopicPartition {
	c.t.Helper()
	return call[*kmsg.ListOffsetsResponse](c, &kmsg.ListOffsetsRequest{Version: 11, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: timestamp}}},
	}}).Topics[0].Partitions[0]
}

func consume(t *testing.T, cl *kgo.Client, n int) (records []*kgo.Record) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for len(records) < n {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d of %d records: %v", len(records), n, err)
		}
		records = append(records, fetches.Records()...)
	}
	return records
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) { // cmp takes seconds for large values
		t.Fatalf("%s (-want +got):\n%s", what, cmp.Diff(want, got))
	}
}

func TestRecordsSurviveExactlyOnEveryPath(t *testing.T) {
	testkit.Long(t)
	type fields struct {
		Key, Value []byte
		Headers    []kgo.RecordHeader
		Millis     int64
	}
	records := []fields{
		{Key: []byte("k"), Value: bytes.Repeat([]byte("compressible "), 10000), Millis: 1_700_000_000_123},
		{Millis: 5},
		{Key: []byte{}, Value: []byte{}, Millis: 4_000_000_000_000},
		{Key: []byte{0, 255}, Headers: []kgo.RecordHeader{{Key: "a", Value: []byte{0}}, {Key: "a"}, {Key: "b", Value: []byte{}}}, Millis: 1},
		{Headers: wideHeaders(), Millis: 2},
	}
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		f.AddRelay("relay", f.Members(), withKafka, behindLoadBalancer).Start()
		paths := []string{"n1", "n2", "n3", "relay"}
		var want []fields
		for i, codec := range append(codecs, kgo.NoCompression()) {
			var batch []*kgo.Record
			for _, r := range records {
				batch = append(batch, &kgo.Record{Topic: "t", Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: time.UnixMilli(r.Millis)})
			}
			testkit.Must(t, f.client(f.through(paths[i%len(paths)]), kgo.ProducerBatchCompression(codec)).ProduceSync(t.Context(), batch...).FirstErr())
			want = append(want, records...)
		}
		for _, node := range paths {
			var got []fields
			for _, r := range consume(t, f.client(f.through(node), kgo.ConsumeTopics("t")), len(want)) {
				if len(r.Headers) == 0 {
					r.Headers = nil
				}
				got = append(got, fields{r.Key, r.Value, r.Headers, r.Timestamp.UnixMilli()})
			}
			equal(t, "records through "+node, got, want)
		}
		equal(t, "brokers behind one address", len(f.login("n2", f.Token).metadata("t").Brokers), 1)
	}, behindLoadBalancer)
}

func behindLoadBalancer(cfg *broker.Config) { cfg.Kafka.Advertise = "kafka.example:9092" }

func (f *kafkaFixture) request(method, url, body string) string {
	f.t.Helper()
	req, err := http.NewRequestWithContext(f.t.Context(), method, url, strings.NewReader(body))
	testkit.Must(f.t, err)
	req.Header.Set("Authorization", "Bearer "+f.Token)
	resp, err := f.HTTP().Do(req)
	testkit.Must(f.t, err)
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode >= 300 {
		f.t.Fatalf("%s %s: %s, %s, %v", method, url, resp.Status, text, err)
	}
	return string(text)
}

func TestProtocolsReadEachOthersRecords(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		ctx, native, s := t.Context(), f.Node("n1").Client(), client.Stream{Namespace: "default", Name: "t"}
		url := f.Node("n1").Broker().HTTPURL() + "/v1/streams/dev/default/t/records"
		publisher, err := native.NewPublisher(s, client.PublisherConfig{})
		testkit.Must(t, err)
		began := time.Now()
		pending, err := publisher.Publish(ctx, client.Message{Payload: []byte("native")})
		testkit.Must(t, err)
		_, err = pending.Wait(ctx)
		testkit.Must(t, err)
		f.request(http.MethodPost, url, "http")
		f.login("n1", f.Token).produce("t", one("kafka"), nil)

		got := consume(t, f.client(kgo.ConsumeTopics("t")), 3)
		sub, err := native.Subscribe(ctx, s, client.SubscribeConfig{Start: client.Earliest()})
		testkit.Must(t, err)
		page := f.request(http.MethodGet, url+"?from=earliest", "")
		for i, want := range []string{"native", "http", "kafka"} {
			e, err := sub.Next(ctx)
			testkit.Must(t, err)
			equal(t, "values", []string{string(got[i].Value), string(e.Payload)}, []string{want, want})
			equal(t, "offset", got[i].Offset, int64(e.Offset))
			if !strings.Contains(page, `"`+want+`"`) {
				t.Errorf("the HTTP page lacks %q: %s", want, page)
			}
		}
		if d := got[0].Timestamp.Sub(began); d.Abs() > time.Second {
			t.Errorf("a native record has a timestamp %v from its append time", d)
		}
	}, func(cfg *broker.Config) { cfg.HTTP = &broker.HTTP{Listen: "127.0.0.1:5080", Plaintext: true} })
}

func TestIdempotentProducerAcrossLeaderKills(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 3)
		const rounds, perRound = 3, 300
		producer := f.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
		consumer := f.client(kgo.ConsumeTopics("t"))
		offsets := make([]int64, rounds*perRound)
		var got []*kgo.Record
		for round := range rounds {
			st, err := f.Node("n1").Admin().Stream(t.Context(), topicName("t"))
			testkit.Must(t, err)
			leader := f.Node(st.Shards[round].Leader)
			for i := round * perRound; i < (round+1)*perRound; i++ {
				producer.Produce(t.Context(), &kgo.Record{Topic: "t", Partition: int32(i % 3), Value: fmt.Append(nil, i)}, func(r *kgo.Record, err error) {
					if offsets[i] = r.Offset; err != nil {
						t.Errorf("record %d: %v", i, err)
					}
				})
				if time.Sleep(300 * time.Microsecond); i%perRound == 2*perRound/3 {
					leader.Kill()
				}
			}
			testkit.Must(t, producer.Flush(t.Context()))
			got = append(got, consume(t, consumer, (round+1)*perRound-len(got))...)
			leader.Start()
			f.AwaitInSync()
		}
		next := []int{0, 1, 2}
		for _, r := range got {
			i := next[r.Partition]
			if string(r.Value) != fmt.Sprint(i) || r.Offset != offsets[i] {
				t.Fatalf("got record %s at offset %d, want record %d at %d", r.Value, r.Offset, i, offsets[i])
			}
			next[r.Partition] += 3
		}
		for _, n := range f.Members() { // a leader change leaves a skipped offset at the end, which must not look like lag
			c, end := f.login(n.Name, f.Token), offsets[len(offsets)-3]+1
			testkit.Retry(t, "leader rebalancing has ended", 100*time.Millisecond, func(context.Context) error {
				latest, fetched := c.listOffset("t", -1), c.fetch("t", end)
				if moved := kerr.NotLeaderForPartition; latest.ErrorCode == moved.Code || fetched.ErrorCode == moved.Code {
					return moved
				}
				equal(t, "latest offset through "+n.Name, latest.Offset, end)
				equal(t, "high watermark through "+n.Name, fetched.HighWatermark, end)
				return nil
			})
		}
	})
}

func TestSequenceErrors(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		c := f.login("n1", f.Token)
		for i := range int32(8) {
			c.send(produceRequest("t", one("v", sequenced(1, 10+i))))
		}
		for i := range int64(8) {
			equal(t, "offset of a pipelined batch", receive[*kmsg.ProduceResponse](c, produceRequest("t", nil)).Topics[0].Partitions[0].BaseOffset, i)
		}
		equal(t, "offset of a repeated batch", c.produce("t", one("v", sequenced(1, 15)), nil), 5)
		c.produce("t", one("v", sequenced(1, 10)), kerr.DuplicateSequenceNumber)
		c.produce("t", one("v", sequenced(1, 20)), kerr.OutOfOrderSequenceNumber)
		c.produce("t", one("v", sequenced(0, 18)), kerr.InvalidProducerEpoch)
		equal(t, "offset in a new epoch", c.produce("t", one("v", sequenced(2, 0)), nil), 8)
	})
}

func TestInvalidProduceWritesNothing(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		c := f.login("n1", f.Token)
		corrupt := one("value")
		corrupt[len(corrupt)-2]++
		c.produce("t", corrupt, kerr.CorruptMessage)
		c.produce("t", nil, kerr.InvalidRecord)
		c.produce("t", append(one("a"), one("b")...), kerr.InvalidRecord)
		c.produce("t", newBatch([]string{"a", "b"}, func(b *kmsg.RecordBatch) { b.Records = b.Records[:len(b.Records)-1] }), kerr.InvalidRecord)
		c.produce("t", one("a", func(b *kmsg.RecordBatch) { b.NumRecords, b.LastOffsetDelta = 1<<31-1, 1<<31-2 }), kerr.InvalidRecord)
		c.produce("t", one("a", func(b *kmsg.RecordBatch) { b.Magic = 1 }), kerr.UnsupportedForMessageFormat)
		c.produce("t", one("a", func(b *kmsg.RecordBatch) { b.Attributes = 5 }), kerr.UnsupportedCompressionType)
		c.produce("t", one("a", func(b *kmsg.RecordBatch) { b.Attributes = 0x10 }), kerr.TransactionalIDAuthorizationFailed)
		c.produce("t", newBatch([]string{"a", strings.Repeat("b", 1001)}), kerr.MessageTooLarge)
		c.produce("missing", one("a"), kerr.UnknownTopicOrPartition)
		zeros := make([]byte, 17<<20)
		for i, codec := range codecs {
			c.produce("t", one("a", func(b *kmsg.RecordBatch) { b.Attributes = int16(i + 1) }), kerr.InvalidRecord)
			c.produce("t", one("a", func(b *kmsg.RecordBatch) { b.Records = zeros }, compressed(codec)), kerr.MessageTooLarge)
		}
		resp := call[*kmsg.InitProducerIDResponse](c, &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: new("tx")})
		wantCode(t, resp.ErrorCode, kerr.TransactionalIDAuthorizationFailed)

		for name, frame := range map[string]string{
			"oversized":           "\x7f\x00\x00\x00\x00\x00",
			"oversized Metadata":  "\x00\x80\x00\x01\x00\x03",
			"unsupported request": "\x00\x00\x00\x0a\x00\x18\x00\x00\x00\x00\x00\x01\xff\xff",
			"truncated Produce":   "\x00\x00\x00\x0c\x00\x00\x00\x03\x00\x00\x00\x01\xff\xff\xff\xff",
			"endless tags":        "\x00\x00\x00\x0f\x00\x03\x00\x0c\x00\x00\x00\x01\xff\xff\xff\xff\xff\xff\x0f",
		} {
			t.Log(name)
			bad := f.login("n1", f.Token)
			_, err := bad.Write([]byte(frame))
			testkit.Must(t, err)
			bad.wantClosed()
		}

		javaSnappy := func(b *kmsg.RecordBatch) {
			framed := []byte("\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01")
			for _, part := range [][]byte{b.Records[:3], b.Records[3:]} {
				block := snappy.Encode(nil, part)
				framed = append(binary.BigEndian.AppendUint32(framed, uint32(len(block))), block...)
			}
			b.Records, b.Attributes = framed, 2
		}
		equal(t, "offset of the first valid batch", c.produce("t", one("valid", javaSnappy), nil), 0)
		equal(t, "stored records", valuesOf(t, c.fetch("t", 0)), "valid")
	}, func(cfg *broker.Config) { cfg.Limits.MaxRecordBytes = 1000 })
}

func TestFetchWaitsAndReportsOffsets(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		f.AddRelay("relay", f.Nodes(), withKafka).Start()
		producer := f.login("n1", f.Token)
		unacknowledged := produceRequest("t", newBatch([]string{"a", "b"}))
		unacknowledged.Acks = 0
		producer.send(unacknowledged)
		time.Sleep(time.Second)
		second := time.Now()
		for i, node := range []string{"n1", "relay"} {
			c, end := f.login(node, f.Token), int64(2+i)
			began := time.Now()
			if p := c.fetch("t", end); len(p.RecordBatches) > 0 || p.HighWatermark != end || time.Since(began) < time.Second {
				t.Fatalf("%s: a fetch at the end returned %+v after %v", node, p, time.Since(began))
			}
			req := fetchRequest("t", end, 9*time.Second)
			c.send(req)
			time.Sleep(3 * time.Second)
			began = time.Now()
			producer.produce("t", one("c", func(b *kmsg.RecordBatch) { b.FirstTimestamp = began.UnixMilli() }), nil)
			equal(t, node+": long poll", valuesOf(t, receive[*kmsg.FetchResponse](c, req).Topics[0].Partitions[0]), "c")
			if took := time.Since(began); took > 100*time.Millisecond {
				t.Errorf("%s: the long poll ended %v after the commit", node, took)
			}
			for req.Version = 4; req.Version <= 12; req.Version++ {
				req.MaxBytes, req.Topics[0].Partitions[0].FetchOffset = 1, 0 // the first batch is returned above the limit
				if got := valuesOf(t, call[*kmsg.FetchResponse](c, req).Topics[0].Partitions[0]); !strings.HasPrefix(got, "a b") {
					t.Errorf("%s: version %d returned %q", node, req.Version, got)
				}
			}
			wantCode(t, c.fetch("t", end+2).ErrorCode, kerr.OffsetOutOfRange)
			wantCode(t, c.fetch("missing", 0).ErrorCode, kerr.UnknownTopicOrPartition)
			equal(t, node+": offset for a time", c.listOffset("t", second.UnixMilli()).Offset, 2)
			equal(t, node+": offset for a future time", c.listOffset("t", time.Now().Add(time.Hour).UnixMilli()).Offset, -1)
		}

		trimmed := call[*kmsg.DeleteRecordsResponse](producer, &kmsg.DeleteRecordsRequest{Version: 2, Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}},
		}}).Topics[0].Partitions[0]
		equal(t, "low watermark", trimmed.LowWatermark, 1)
		for _, node := range []string{"n1", "relay"} {
			c := f.login(node, f.Token)
			wantCode(t, c.fetch("t", 0).ErrorCode, kerr.OffsetOutOfRange)
			equal(t, node+": offsets after the trim", []int64{c.listOffset("t", -2).Offset, c.listOffset("t", -1).Offset}, []int64{1, 4})
			equal(t, node+": records after the trim", valuesOf(t, c.fetch("t", 1)), "b c c")
		}
	})
}

func TestFetchersShareOneEncoding(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		const fetchers = 10
		req, size := fetchRequest("t", 0, 5*time.Second), 0
		var conns []*rawConn
		for i := range fetchers {
			conns = append(conns, f.login("n1", f.Token))
			conns[i].send(req)
		}
		time.Sleep(time.Second)
		f.login("n1", f.Token).produce("t", newBatch([]string{"a", "b"}), nil)
		for _, c := range conns {
			size = len(receive[*kmsg.FetchResponse](c, req).Topics[0].Partitions[0].RecordBatches)
		}
		page := f.request(http.MethodGet, "http://"+f.Node("n1").Config.Admin.Listen+"/metrics", "")
		for name, want := range map[string]int{
			"encoded_bytes_total": size, "fetched_bytes_total": fetchers * size, "connections": fetchers + 1, "requests_total": 3 * (fetchers + 1),
		} {
			if line := fmt.Sprintf("\nfelix_kafka_%s %d\n", name, want); size == 0 || !strings.Contains(page, line) {
				t.Errorf("the metrics lack %q", line)
			}
		}
	})
}

func TestPermissions(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		f.login("n1", f.Token).produce("t", one("secret"), nil)

		reader := f.login("n1", f.Mint("stream.read:stream:dev/default/t"))
		equal(t, "records", valuesOf(t, reader.fetch("t", 0)), "secret")
		reader.produce("t", one("a"), kerr.TopicAuthorizationFailed)
		reader.produce("missing", one("a"), kerr.TopicAuthorizationFailed)
		wantCode(t, reader.fetch("missing", 0).ErrorCode, kerr.TopicAuthorizationFailed)
		wantCode(t, reader.createTopic(kmsg.CreateTopicsRequestTopic{Topic: "new"}), kerr.TopicAuthorizationFailed)
		wantCode(t, reader.deleteTopic("t"), kerr.TopicAuthorizationFailed)
		wantCode(t, reader.metadata("new").Topics[0].ErrorCode, kerr.UnknownTopicOrPartition)

		// The same connection now presents a token that grants one key.
		token := f.Mint("stream.read:key:dev/default/t/key-a", "stream.publish:key:dev/default/t/key-a")
		wantCode(t, reader.authenticate("PLAIN", "\x00dev\x00"+token).ErrorCode, nil)
		p := reader.fetch("t", 0)
		if wantCode(t, p.ErrorCode, kerr.TopicAuthorizationFailed); len(p.RecordBatches) > 0 {
			t.Fatal("a grant by key returned records")
		}
		reader.produce("t", newBatch([]string{"a", "b"}), kerr.TopicAuthorizationFailed)
		equal(t, "offset of a granted key", reader.produce("t", one("a"), nil), 1)
	}, autoCreate)
}

func TestKeyGrantReadsNothingThroughAnyBroker(t *testing.T) {
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		f.AddRelay("relay", f.Members(), withKafka).Start()
		offset := f.login("n1", f.Token).produce("t", newBatch([]string{"a is mine", "secret"}), nil)
		for _, n := range f.Nodes() {
			equal(t, "records that fill the cache", valuesOf(t, f.login(n.Name, f.Token).fetch("t", offset)), "a is mine secret")
			c := f.login(n.Name, f.Mint("stream.read:key:dev/default/t/key-a"))
			p := c.fetch("t", offset)
			if wantCode(t, p.ErrorCode, kerr.TopicAuthorizationFailed); len(p.RecordBatches) > 0 || p.HighWatermark != -1 {
				t.Errorf("%s: fetched %+v", n.Name, p)
			}
			for _, timestamp := range []int64{-2, -1, 1} {
				p := c.listOffset("t", timestamp)
				if wantCode(t, p.ErrorCode, kerr.TopicAuthorizationFailed); p.Offset != -1 || p.Timestamp != -1 {
					t.Errorf("%s: timestamp %d: got %+v", n.Name, timestamp, p)
				}
			}
		}
	})
}

func autoCreate(cfg *broker.Config) { cfg.Kafka.AutoCreateTopics = new(true) }

func TestSessionEndsWithItsToken(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1, func(s *admin.StreamSpec) { s.Durability = "Memory" })
		message := func() string {
			return "n,,\x01auth=Bearer " + f.MintFor(time.Minute, "stream.publish:stream:dev/*") + "\x01\x01"
		}
		c := f.dial("n1")
		for range 4 {
			lifetime := time.Duration(c.authenticate("OAUTHBEARER", message()).SessionLifetimeMillis) * time.Millisecond
			if lifetime <= 58*time.Second || lifetime > time.Minute {
				t.Fatalf("the session's lifetime is %v", lifetime)
			}
			time.Sleep(lifetime * 9 / 10)
			c.produce("t", one("a"), nil)
		}
		time.Sleep(3 * time.Minute)
		c.send(produceRequest("t", one("late")))
		c.wantClosed()
		equal(t, "records", valuesOf(t, f.login("n1", f.Token).fetch("t", 0)), "a a a a")
	})
}

func TestTenantLimitsApply(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		first, second, third := f.login("n1", f.Token), f.login("n1", f.Token), f.dial("n1")
		call[*kmsg.SASLHandshakeResponse](third, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
		third.send(&kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte("\x00" + simcluster.Tenant + "\x00" + f.Token)})
		third.wantClosed()

		wantCode(t, first.fetch("t", 0).ErrorCode, nil)
		wantCode(t, second.fetch("t", 0).ErrorCode, kerr.NotLeaderForPartition)
		first.send(fetchRequest("t", 0, 10*time.Second)) // a disconnect ends the long poll and frees the subscription
		testkit.Must(t, first.Close())
		time.Sleep(2 * time.Second)
		wantCode(t, second.fetch("t", 0).ErrorCode, nil)
	}, func(cfg *broker.Config) {
		cfg.TenantLimits.Default.Connections, cfg.TenantLimits.Default.Subscriptions = 2, 1
	})
}

func TestGracefulStopsLoseAndRepeatNothing(t *testing.T) {
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		producer, consumer := f.client(), f.client(kgo.ConsumeTopics("t"))
		for _, n := range f.Members() {
			producer.Produce(t.Context(), &kgo.Record{Topic: "t", Value: []byte(n.Name)}, nil)
			polling := f.login(n.Name, f.Token)
			polling.send(fetchRequest("t", polling.listOffset("t", -1).Offset, 10*time.Second))
			began := time.Now()
			if n.Stop(); time.Since(began) > 2*time.Second {
				t.Errorf("%s took %v to stop", n.Name, time.Since(began))
			}
			equal(t, "record", string(consume(t, consumer, 1)[0].Value), n.Name)
			n.Start()
			f.AwaitInSync()
		}
	})
}

func TestHistoryBeyondTheTailRing(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 2, func(s *admin.StreamSpec) { s.TailBytes = 64 << 10 })
		f.AddRelay("relay", f.Nodes(), withKafka).Start()
		var records []*kgo.Record
		for i := range 600 {
			records = append(records, &kgo.Record{Topic: "t", Partition: int32(i % 2), Value: fmt.Appendf(nil, "%*d", 1+i*i%3000, i)})
		}
		testkit.Must(t, f.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(20000)).ProduceSync(t.Context(), records...).FirstErr())
		for _, node := range []string{"n1", "relay"} {
			for _, from := range []int64{200, 57, 0} { // later consumers meet the cached batches of earlier ones
				next := []int64{from, from}
				cl := f.client(f.through(node), kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().At(from)), kgo.FetchMaxBytes(100000))
				for _, r := range consume(t, cl, len(records)-2*int(from)) {
					if r.Offset != next[r.Partition] || !bytes.Equal(r.Value, records[2*r.Offset+int64(r.Partition)].Value) {
						t.Fatalf("%s from %d: wrong record at offset %d, expected offset %d", node, from, r.Offset, next[r.Partition])
					}
					next[r.Partition]++
				}
			}
		}
	})
}
