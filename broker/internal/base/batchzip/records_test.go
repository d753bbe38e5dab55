package batchzip

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func recordWithHeaders(headers []kmsg.Header) []byte {
	r := kmsg.Record{Value: []byte("v"), Headers: headers}
	r.Length = int32(len(r.AppendTo(nil)) - 1)
	return r.AppendTo(nil)
}

func decodeOne(record []byte) (wire.Records, error) { return (&Batch{Count: 1}).Decode(nil, record) }

func TestAnyHeadersAreEncodedAsProduced(t *testing.T) {
	rng := testkit.Rand(t)
	for range 200 {
		headers := make([]kmsg.Header, rng.IntN(140))
		for i := range headers {
			headers[i].Key = strings.Repeat("\x80", rng.IntN(2)*rng.IntN(300))
			headers[i].Value = [][]byte{nil, {}, {0x80, 0}, make([]byte, 128)}[rng.IntN(4)]
		}
		want := recordWithHeaders(headers)
		r, err := decodeOne(want)
		testkit.Must(t, err)
		_, _, err = r.CheckShardPublish()
		attributes := r.Meta.Reader(0)
		if got := new(RecordEncoder).Append(nil, 0, 0, new(attributes.Next()), []byte("v")); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("decode, check and encode: got %x, %v, want %x", got, err, want)
		}
	}
}

func TestGoldenWideHeaders(t *testing.T) {
	r, err := decodeOne(recordWithHeaders(append(make([]kmsg.Header, 64), kmsg.Header{Key: "n"}, kmsg.Header{Key: "e", Value: []byte{}})))
	want := "88018701" + strings.Repeat("0000", 64) + "016e8000" + "016500" + "02ffffffffffffffffff01"
	if got := hex.EncodeToString(r.Meta); err != nil || got != want {
		t.Errorf("metadata of 65 null headers and an empty one: got %s, %v, want %s", got, err, want)
	}
}

func TestMalformedHeadersAreRejected(t *testing.T) {
	for name, headers := range map[string]string{
		"negative count": "\x01", "count of a billion": "\xfe\xff\xff\xff\x07\x00\x00", "null name": "\x02\x01\x00",
		"truncated value": "\x02\x00\x04a", "extra header": "\x02\x00\x00\x00\x00", "no count": "",
	} {
		if _, err := decodeOne(kbin.AppendVarintString(nil, "\x00\x00\x00\x01\x01"+headers)); err == nil {
			t.Errorf("decode a record with %s: got no error, want one", name)
		}
	}
}

func TestTinyHeadersAreNotAmplified(t *testing.T) {
	record := recordWithHeaders(make([]kmsg.Header, 50_000))
	var r wire.Records
	allocations := testing.AllocsPerRun(1, func() { r, _ = decodeOne(record) })
	if limit := len(record) * 3 / 2; r.Count != 1 || r.Size() > limit || allocations > 12 {
		t.Errorf("decode 50,000 headers: got %d records, %d bytes and %v allocations, want 1, at most %d and at most 12", r.Count, r.Size(), allocations, limit)
	}
}
