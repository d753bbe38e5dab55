package kafka

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/batchzip"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func sampleBatch() []byte {
	return appendBatch(nil, []stream.Record{
		{Payload: []byte("value"), Attributes: wire.Attributes{Keyed: true, Key: []byte("key"), HasProducerTime: true, ProducerTime: 1000}},
		{Offset: 1, Attributes: wire.Attributes{Null: true, Headers: wire.Headers(nil).Append("a", nil).Append("b", []byte{0}), NullHeaders: 1}},
	}, false)
}

// FuzzBatch checks that accepted records are valid for storage, and that a fetched batch stores the same records again.
func FuzzBatch(f *testing.F) {
	f.Add(sampleBatch())
	f.Fuzz(func(t *testing.T, data []byte) {
		b, _ := parseBatch(data) // the header is returned despite a wrong checksum, which the fuzzer cannot repair
		stored, err := new(contentsOf(&b)).Decode(nil, b.Records)
		if err != nil || b.NumRecords <= 0 {
			return
		}
		if _, err := wire.ParseRegion(stored.Count, stored.AppendRegion(nil), len(stored.Meta) > 0); err != nil {
			t.Fatalf("accepted invalid records: %v", err)
		}
		var records []stream.Record
		for r := range (&stream.Frame{Records: stored}).All() {
			records = append(records, r)
		}
		fetched, err := parseBatch(appendBatch(nil, records, false))
		if err != nil {
			t.Fatal(err)
		}
		again, err := new(contentsOf(&fetched)).Decode(nil, fetched.Records)
		if err != nil || !bytes.Equal(again.AppendRegion(nil), stored.AppendRegion(nil)) {
			t.Fatalf("stored %+v, and after a fetch %+v, %v", stored, again, err)
		}
	})
}

func FuzzDecompress(f *testing.F) {
	for _, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		c, _ := kgo.DefaultCompressor(codec)
		for _, plain := range [][]byte{sampleBatch(), make([]byte, 5000)} {
			data, kind := c.Compress(new(bytes.Buffer), plain)
			f.Add(uint8(kind-1), data)
		}
	}
	f.Add(uint8(1), []byte("\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01\x00\x00\x00\x03\x01\x00a"))
	f.Fuzz(func(t *testing.T, codec uint8, data []byte) {
		const limit = 4096
		if out, err := batchzip.Decompress(make([]byte, 0, limit), batchzip.Codec(codec)%batchzip.Zstd+1, data); err == nil && len(out) > limit {
			t.Fatalf("got %d bytes", len(out))
		}
	})
}

// FuzzProduceLayout checks that package kmsg decodes every request that checkProduceLayout accepts.
func FuzzProduceLayout(f *testing.F) {
	for version := range int16(10) {
		req := kmsg.ProduceRequest{Version: version, Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: sampleBatch()}, {}}}}}
		if err := checkProduceLayout(&req, req.AppendTo(nil)); err != nil {
			f.Fatalf("version %d: %v", version, err)
		}
		f.Add(uint8(version), req.AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, version uint8, body []byte) {
		req := &kmsg.ProduceRequest{Version: int16(version % 10)}
		if checkProduceLayout(req, body) == nil && req.ReadFrom(body) != nil {
			t.Fatal("the layout is accepted, but cannot be decoded")
		}
	})
}

func FuzzNames(f *testing.F) {
	for _, s := range []string{"a.b-c_d", ".a", "cache~a", "", "\x00dev/ns\x00token", "n,,\x01auth=Bearer a.eyJ0aWQiOiJkZXYifQ.c\x01namespace=ns\x01\x01"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if err := (catalog.Name{Tenant: "t", Namespace: "n", Stream: s}).Validate(); validTopic(s) != (err == nil) {
			t.Fatalf("validTopic disagrees with the catalog: %v", err)
		}
		_, _ = parsePlain(s) // must not panic
		if creds, err := parseOAuth(s); err == nil && creds.token == "" {
			t.Fatal("accepted a message without a token")
		}
	})
}
