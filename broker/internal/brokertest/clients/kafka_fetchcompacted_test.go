package clients

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestFetchSkipsCompactedOffsets(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, codec := range map[string]kgo.CompressionCodec{"plain": kgo.NoCompression(), "lz4": kgo.Lz4Compression()} {
		t.Run(name, func(t *testing.T) {
			simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) { fetchCompacted(t, f, codec) })
		})
	}
}

func fetchCompacted(t *testing.T, f *kafkaFixture, codec kgo.CompressionCodec) {
	f.createStream("t", 1, func(s *admin.StreamSpec) {
		s.Compaction = admin.Compaction{Enabled: true, MaxLag: admin.Duration(time.Second)}
	})
	var records, kept []*kgo.Record
	for i := range 60 {
		r := &kgo.Record{Topic: "t", Key: []byte("hot"), Value: fmt.Append(nil, strings.Repeat("v", 300), i)}
		if i%10 >= 7 {
			r.Key = fmt.Append(nil, i)
		}
		if i == 56 {
			r.Value = nil
		}
		if records = append(records, r); i%10 >= 7 || i == 56 {
			kept = append(kept, r)
		}
	}
	producer := f.client(kgo.ProducerBatchCompression(codec))
	testkit.Must(t, producer.ProduceSync(t.Context(), records...).FirstErr())
	time.Sleep(time.Minute)
	describe := func(records []*kgo.Record, from int64) (out []string) {
		for _, r := range records {
			if r.Offset >= from {
				out = append(out, fmt.Sprintf("%d %s=%s null=%t at %d", r.Offset, r.Key, strings.TrimLeft(string(r.Value), "v"), r.Value == nil, r.Timestamp.UnixMilli()))
			}
		}
		return out
	}
	f.AddRelay("relay", f.Nodes(), withKafka).Start()
	first, end := records[0].Offset, records[59].Offset+1
	for _, n := range f.Nodes() {
		c := f.login(n.Name, f.Token)
		equal(t, n.Name+": latest offset", c.listOffset("t", -1).Offset, end)
		equal(t, n.Name+": offset for time", c.listOffset("t", 0).Offset, kept[0].Offset)
		var batch kmsg.RecordBatch
		testkit.Must(t, batch.ReadFrom(c.fetch("t", c.listOffset("t", -2).Offset).RecordBatches))
		if batch.NumRecords <= 3 || batch.FirstOffset+int64(batch.LastOffsetDelta) != kept[batch.NumRecords-1].Offset {
			t.Errorf("%s: the first batch has %d records and last offset delta %d, want it to span removed offsets", n.Name, batch.NumRecords, batch.LastOffsetDelta)
		}
		for _, from := range []int64{end - 1, first + 41, first + 28, first + 20, first} {
			want := describe(kept, from)
			consumer := f.client(f.through(n.Name), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(from)}}))
			equal(t, fmt.Sprint(n.Name, ": records from ", from), describe(consume(t, consumer, len(want)), 0), want)
			consumer.Close()
		}
	}
	next := &kgo.Record{Topic: "t", Key: []byte("hot")}
	testkit.Must(t, producer.ProduceSync(t.Context(), next).FirstErr())
	equal(t, "offset of the idempotent producer's next record", next.Offset, end)
}
