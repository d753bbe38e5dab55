package clients

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

var withZstd = compressed(kgo.ZstdCompression())

// orders returns n compressible values without spaces.
func orders(first, n int) (values []string) {
	for i := first; i < first+n; i++ {
		values = append(values, fmt.Sprintf(`{"order":%d,"items":[%s{}]}`, i, strings.Repeat(`{"sku":"SKU-1","quantity":1,"currency":"EUR"},`, 5)))
	}
	return values
}

// loginAs connects like the named client library.
func (f *kafkaFixture) loginAs(node, software string) *rawConn {
	f.t.Helper()
	c := f.login(node, f.Token)
	call[*kmsg.ApiVersionsResponse](c, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: software, ClientSoftwareVersion: "1"})
	return c
}

func batchesOf(t *testing.T, data []byte) (batches []kmsg.RecordBatch) {
	t.Helper()
	for len(data) > 0 {
		var b kmsg.RecordBatch
		n := 12 + binary.BigEndian.Uint32(data[8:])
		testkit.Must(t, b.ReadFrom(data[:n]))
		batches, data = append(batches, b), data[n:]
	}
	return batches
}

// codecsIn returns the codecs of a response's compressed batches, in order.
func codecsIn(t *testing.T, p kmsg.FetchResponseTopicPartition) (found []int16) {
	t.Helper()
	for _, b := range batchesOf(t, p.RecordBatches) {
		if b.Attributes != 0 {
			found = append(found, b.Attributes)
		}
	}
	return found
}

func (f *kafkaFixture) wantNativeValues(from uint64, want []string) {
	f.t.Helper()
	sub, err := f.Node("n1").Client().Subscribe(f.t.Context(), client.Stream{Namespace: "default", Name: "orders"}, client.SubscribeConfig{Start: client.At(from)})
	testkit.Must(f.t, err)
	defer sub.Close()
	for _, value := range want {
		e, err := sub.Next(f.t.Context())
		testkit.Must(f.t, err)
		equal(f.t, fmt.Sprint("native value at offset ", e.Offset), string(e.Payload), value)
	}
}

func TestProducedBytesSurviveForwardingAndPowerLoss(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	t.Parallel()
	for _, durability := range []string{"Quorum", "Durable"} {
		t.Run(durability, func(t *testing.T) {
			simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
				f.createStream("orders", 1, func(s *admin.StreamSpec) { s.Durability = durability })
				var produced [][]byte
				for i, codec := range codecs {
					batch := newBatch(orders(10*i, 10), sequenced(0, int32(10*i)), compressed(codec), func(b *kmsg.RecordBatch) { b.FirstTimestamp = 99 })
					f.login(f.Members()[i%3].Name, f.Token).produce("orders", batch, nil)
					produced = append(produced, batchesOf(t, batch)[0].Records)
				}
				check := func() {
					c := f.loginAs(f.leaderOf(0).Name, "kgo")
					equal(t, "offset of a plain retry", c.produce("orders", newBatch(orders(20, 10), sequenced(0, 20)), nil), 20)
					var fetched [][]byte
					for _, b := range batchesOf(t, c.fetch("orders", 3).RecordBatches) {
						equal(t, "maximum timestamp, which the producer omitted", b.MaxTimestamp, 99)
						fetched = append(fetched, b.Records)
					}
					equal(t, "fetched bytes", fetched, produced)
					for _, n := range f.Members() {
						equal(t, "values through "+n.Name, f.loginAs(n.Name, "kgo").storedValues(), strings.Join(orders(0, 40), " "))
					}
					f.wantNativeValues(13, orders(13, 27))
				}
				check()
				for _, n := range f.Members() {
					n.PowerOff()
				}
				for _, n := range f.Members() {
					n.Launch()
				}
				f.AwaitInSync()
				check()
			})
		})
	}
}

func TestFetchUsesOnlyCodecsOfTheClient(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	type consumer struct {
		software string
		version  int16
		want     []int16
	}
	for setting, consumers := range map[string][]consumer{
		"auto":   {{"kgo", 12, []int16{1, 2, 3, 4}}, {"", 12, nil}, {"kgo", 9, []int16{1, 2, 3}}, {"librdkafka", 11, []int16{2, 3}}},
		"always": {{"", 10, []int16{1, 2, 3, 4}}, {"", 9, []int16{1, 2, 3}}},
		"never":  {{"kgo", 12, nil}},
	} {
		t.Run(setting, func(t *testing.T) {
			simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
				f.createStream("orders", 1)
				c := f.login("n1", f.Token)
				for i, codec := range codecs {
					c.produce("orders", newBatch(orders(10*i, 9), compressed(codec)), nil)
					c.produce("orders", newBatch(orders(10*i+9, 1)), nil)
				}
				for _, consumer := range consumers {
					req := fetchRequest("orders", 0, 0)
					req.Version = consumer.version
					p := call[*kmsg.FetchResponse](f.loginAs("n1", consumer.software), req).Topics[0].Partitions[0]
					equal(t, fmt.Sprint("codecs for ", consumer), codecsIn(t, p), consumer.want)
					equal(t, fmt.Sprint("values for ", consumer), valuesOf(t, p), strings.Join(orders(0, 40), " "))
				}
			}, func(cfg *broker.Config) { cfg.Kafka.FetchCompression = setting })
		})
	}
}

func TestLargeBatchReachesPlainReaders(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		c, want := f.login("n1", f.Token), orders(0, 10_000)
		c.produce("orders", newBatch(want[:1]), nil)
		c.produce("orders", newBatch(want[1:], withZstd), nil)
		var got []string
		for range 4 {
			got = append(got, strings.Fields(valuesOf(t, c.fetch("orders", int64(len(got)))))...)
		}
		equal(t, "fetched values", got, want)
		f.wantNativeValues(9000, want[9000:])
	})
}

func TestTrimInsideCompressedBatchHidesDeletedRecords(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		c := f.loginAs("n1", "kgo")
		c.produce("orders", newBatch(orders(0, 10), withZstd), nil)
		c.fetch("orders", 0) // caches the whole batch
		call[*kmsg.DeleteRecordsResponse](c, &kmsg.DeleteRecordsRequest{Version: 2, Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "orders", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 4}}},
		}})
		c.produce("orders", newBatch(orders(10, 10), withZstd), nil)
		equal(t, "values", c.storedValues(), strings.Join(orders(4, 16), " "))
		equal(t, "codecs", codecsIn(t, c.fetch("orders", 4)), []int16{4})
		f.wantNativeValues(4, orders(4, 16))
	})
}

func TestRetentionCountsCompressedBytes(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		const limit, records = 1 << 20, 20_000 // five times the limit before compression
		for _, onFull := range []string{"", "RejectNew"} {
			topic := "orders" + strings.ToLower(onFull)
			f.createStream(topic, 1, func(s *admin.StreamSpec) { s.Retention.MaxBytes, s.Retention.OnFull = limit, onFull })
			c, produced := f.loginAs("n1", "apache-kafka-java"), 0
			for i := 0; i < records; i += 5000 {
				batch := newBatch(orders(i, 5000), withZstd)
				c.produce(topic, batch, nil)
				produced += len(batch)
			}
			time.Sleep(5 * time.Minute) // retention runs
			equal(t, "offsets", []int64{c.listOffset(topic, -2).Offset, c.listOffset(topic, -1).Offset}, []int64{0, records})
			equal(t, "fetched bytes", len(c.fetch(topic, 0).RecordBatches), produced)
			st, err := f.Node("n1").Admin().Stream(t.Context(), topicName(topic))
			testkit.Must(t, err)
			if got := st.Shards[0].LogBytes; got > int64(produced)+1000 {
				t.Errorf("stored %d bytes, want about the %d produced", got, produced)
			}
		}
	})
}

func TestStorageCompressionAppliesToEveryProtocol(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		ctx, value := t.Context(), strings.Join(orders(0, 10), ",")
		c := f.loginAs(f.leaderOf(0).Name, "kgo")
		publisher, err := f.Node("n2").Client().NewPublisher(client.Stream{Namespace: "default", Name: "orders"}, client.PublisherConfig{})
		testkit.Must(t, err)
		for i, want := range [][]int16{{4, 4, 4}, nil} {
			_, err := f.Node("n1").Admin().UpdateStream(ctx, topicName("orders"), admin.StreamChange{StorageCompression: new([]string{"zstd", "none"}[i])})
			testkit.Must(t, err)
			time.Sleep(time.Second) // every broker applies the change
			began := time.Now().UnixMilli()
			pending, err := publisher.Publish(ctx, client.Message{Payload: []byte(value)})
			testkit.Must(t, err)
			_, err = pending.Wait(ctx)
			testkit.Must(t, err)
			f.request(http.MethodPost, f.Node("n3").Broker().HTTPURL()+"/v1/streams/dev/default/orders/records", value)
			c.produce("orders", one(value), nil)

			p, values := c.fetch("orders", int64(3*i)), []string{value, value, value}
			equal(t, "codecs", codecsIn(t, p), want)
			equal(t, "values", valuesOf(t, p), strings.Join(values, " "))
			if got, now := batchesOf(t, p.RecordBatches)[0].FirstTimestamp, time.Now().UnixMilli(); got < began || got > now {
				t.Errorf("timestamp of a native record: got %d, want its append time, %d to %d", got, began, now)
			}
			f.wantNativeValues(uint64(3*i), values)
		}
	}, func(cfg *broker.Config) {
		addr := netip.MustParseAddrPort(cfg.Listen)
		cfg.HTTP = &broker.HTTP{Listen: netip.AddrPortFrom(addr.Addr(), addr.Port()-5000).String(), Plaintext: true}
	})
}

func TestUnusualCompressionNeverReachesConsumers(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		c := f.loginAs("n1", "kgo")
		for _, codec := range codecs {
			truncate := func(b *kmsg.RecordBatch) { b.Records = b.Records[:len(b.Records)/2] }
			c.produce("orders", newBatch(orders(0, 10), compressed(codec), truncate), kerr.InvalidRecord)
		}
		long := strings.Repeat("a", 5000)
		c.produce("orders", one(long, func(b *kmsg.RecordBatch) { b.Attributes, b.Records = 2, s2.Encode(nil, b.Records) }), nil) //nolint:staticcheck // the test needs the S2 extensions
		for i, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
			c.produce("orders", newBatch(orders(10*i, 10), func(b *kmsg.RecordBatch) {
				rest := kmsg.RecordBatch{Records: bytes.Clone(b.Records[1000:])}
				b.Records = b.Records[:1000]
				compressed(codec)(b)
				compressed(codec)(&rest)
				b.Records = slices.Concat(b.Records, rest.Records)
			}), nil)
		}
		equal(t, "codecs of batches with S2 extensions or two frames", codecsIn(t, c.fetch("orders", 0)), nil)
		equal(t, "values", c.storedValues(), long+" "+strings.Join(orders(0, 30), " "))
	})
}
