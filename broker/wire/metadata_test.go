package wire

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func sampleWithMetadata() Records {
	r := RecordsOf([]byte("a"), []byte("b"), []byte("c"))
	r.Meta = Metadata(nil).Append(0, Attributes{TimeMicros: 7, Publisher: []byte("p")}).
		Append(2, Attributes{Keyed: true, Key: []byte("k"), Headers: Headers(nil).Append("n", []byte("v"))}).
		Append(1, Attributes{Keyed: true})
	return r
}

func describeRecords(r Records) (out []string) {
	attributes := r.Meta.Reader(0)
	for _, payload := range r.All() {
		a := attributes.Next()
		out = append(out, fmt.Sprintf("%s %d %s %t %s %x", payload, a.TimeMicros, a.Publisher, a.Keyed, a.Key, a.Headers)+describeFields(&a))
	}
	return out
}

// Logs store these bytes.
func TestMetadataFrameGolden(t *testing.T) {
	const golden = "464c5831" + "0001" + "0064" + "00000037" + "0000000000000005" + "00000003" + "00000018" +
		"030000000000000000070170" + "0c02016b04016e0176" + "040100" + "000000016100000001620000000163"
	frame := AppendOffsetFrame(nil, 5, sampleWithMetadata())
	if got := hex.EncodeToString(frame); got != golden {
		t.Fatalf("frame %s, want %s", got, golden)
	}
	r, err := FrameRecords(frame)
	want := []string{"a 7 p true k 016e0176", "b 7 p true k 016e0176", "c 7 p true  "}
	if got := describeRecords(r); err != nil || !slices.Equal(got, want) {
		t.Errorf("records %q, error %v", got, err)
	}
}

func TestCheckMetadata(t *testing.T) {
	header := func(name string, size, repeat int) Attributes {
		return Attributes{Headers: bytes.Repeat(Headers(nil).Append(name, make([]byte, size)), repeat)}
	}
	const valid, limit, invalid = 0, 1, 2
	for name, c := range map[string]struct {
		count uint32
		a     Attributes
		want  int
	}{
		"at the limits":     {1, header("n", MaxHeaderBytes/MaxHeaders-1, MaxHeaders), valid},
		"too many headers":  {1, header("n", 0, MaxHeaders+1), limit},
		"too many bytes":    {1, header("n", MaxHeaderBytes, 1), limit},
		"long name":         {1, header(strings.Repeat("n", MaxHeaderName+1), 0, 1), limit},
		"long key":          {1, Attributes{Keyed: true, Key: make([]byte, MaxKey+1)}, limit},
		"large in total":    {300, header("n", 60000, 1), limit},
		"empty name":        {1, header("", 1, 1), invalid},
		"binary name":       {1, header("\xff", 1, 1), invalid},
		"truncated headers": {1, Attributes{Headers: Headers{5}}, invalid},
		"forged publisher":  {1, Attributes{Publisher: []byte("root")}, invalid},
		"forged time":       {1, Attributes{TimeMicros: 1}, invalid},
	} {
		r := RecordsOf(make([][]byte, c.count)...)
		r.Meta = r.Meta.Append(c.count, c.a)
		if err := r.CheckMetadata(); (err == nil) != (c.want == valid) || errors.Is(err, ErrMetadataLimit) != (c.want == limit) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Splitting and joining a valid region preserves every record's attributes.
func FuzzMetadata(f *testing.F) {
	f.Add([]byte(sampleWithMetadata().Meta), uint8(3), uint8(0))
	f.Add([]byte(sampleWithMetadata().Meta), uint8(3), uint8(1))
	f.Add([]byte(sampleWithFields().WithSequencing(RecordSequence).Meta), uint8(5), uint8(1))
	f.Fuzz(func(t *testing.T, meta []byte, count, cut uint8) {
		in := RecordsOf(make([][]byte, count)...)
		in.Meta = meta
		r, err := ParseRegion(in.Count, in.AppendRegion(nil), len(meta) > 0)
		if err != nil || count < 2 || len(meta) == 0 {
			return
		}
		_ = r.CheckMetadata()
		at, want := uint32(cut%(count-1))+1, describeRecords(r)
		first, rest := r.Slice(0, at), r.Slice(at, r.Count)
		if got := append(describeRecords(first), describeRecords(rest)...); !slices.Equal(got, want) || rest.Size() > r.Size() {
			t.Fatalf("split at %d: %q, want %q", at, got, want)
		}
		if err := Metadata(nil).Join(first).Join(rest).check(r.Count); err != nil {
			t.Fatal(err)
		}
		if public := Metadata(nil).AppendPublic(r.Meta); public.HasFields() || public.check(r.Count) != nil {
			t.Fatalf("an earlier client cannot parse %x", public)
		}
		if r.Meta = Metadata(nil).AppendPublicFields(r.Meta); !slices.Equal(describeRecords(r), want) || r.Meta.Sequencing() != BatchSequence {
			t.Fatalf("delivered %q, want %q", describeRecords(r), want)
		}
	})
}

var _ = examples(
	&StreamRead{StreamRef: ledger, From: 1, End: new(uint64(0)), MaxRecords: 2, MaxBytes: 3},
	&StreamRecords{Records: []StreamRecord{{Payload: []byte{}, Publisher: "p", TimestampMicros: 1, Keyed: true, Key: []byte("k")}}, NextOffset: 1},
	&OffsetForTime{StreamRef: ledger, AtMicros: bigID},
	&OffsetForTime{StreamRef: ledger, WithEnd: true},
	&OffsetValue{Offset: new(uint64(0))},
	&OffsetValue{End: bigID},
	&ShardBounds{StreamRef: ledger, Shard: 1},
	&ShardBoundsView{Oldest: 1, End: 2, Mark: bigID},
)
