package wire

import (
	"encoding/hex"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func describeFields(a *Attributes) string {
	if !a.HasFields() {
		return ""
	}
	return fmt.Sprintf(" %t %b %t %d", a.Null, a.NullHeaders, a.HasProducerTime, a.ProducerTime)
}

func build(all ...Attributes) Records {
	var b MetadataBuilder
	for i := range all {
		b.Add(&all[i])
	}
	r := RecordsOf(make([][]byte, len(all))...)
	r.Meta = b.Metadata()
	return r
}

func sampleWithFields() Records {
	return build(
		Attributes{HasProducerTime: true, ProducerTime: 1000},
		Attributes{HasProducerTime: true, ProducerTime: 1000},
		Attributes{HasProducerTime: true, ProducerTime: 999, Null: true, Keyed: true, Key: []byte("k")},
		Attributes{Headers: Headers(nil).Append("a", nil).Append("b", nil), NullHeaders: 2},
		Attributes{HasProducerTime: true, ProducerTime: 1002},
	)
}

// Logs store these bytes.
func TestRecordFieldsGolden(t *testing.T) {
	const golden = "80000c" + "40020000000000000003e8" + "c401016b0201" + "8801060161000162000202" + "400107"
	r := sampleWithFields().WithSequencing(PipelinedRecordSequence)
	if got := hex.EncodeToString(r.Meta); got != golden || r.Meta.Sequencing() != PipelinedRecordSequence {
		t.Errorf("got %s, want %s", got, golden)
	}
	if hasFields, err := r.CheckPublishFields(); !hasFields || err != nil || r.CheckMetadata() == nil {
		t.Errorf("got %t, %v; only an ordinary publish may have the fields", hasFields, err)
	}
}

func TestProducerTimesTakeThreeBytesARecord(t *testing.T) {
	all := make([]Attributes, 1000)
	for i := range all {
		all[i] = Attributes{HasProducerTime: true, ProducerTime: 1_800_000_000_000 + int64(i)}
	}
	if n := len(build(all...).Meta); n != 8+3*len(all) {
		t.Errorf("%d bytes for %d records", n, len(all))
	}
}

func TestRecordFieldsSurviveSlicingAndJoining(t *testing.T) {
	times := []int64{0, -1, 1, 1 << 55, 1_800_000_000_000, math.MinInt64, math.MaxInt64}
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var all []Attributes
		var want []string
		for range 2 + rng.IntN(8) {
			a := Attributes{Null: rng.IntN(3) == 0, Keyed: rng.IntN(3) == 0, HasProducerTime: rng.IntN(4) > 0}
			if a.HasProducerTime {
				a.ProducerTime = times[rng.IntN(len(times))]
			}
			if rng.IntN(4) == 0 {
				for range MaxHeaders {
					a.Headers = a.Headers.Append("h", nil)
				}
				a.NullHeaders = rng.Uint64()
			}
			for range []int{1, 1, 1, 2, 130}[rng.IntN(5)] {
				all, want = append(all, a), append(want, fmt.Sprintf(" 0  %t  %x", a.Keyed, a.Headers)+describeFields(&a))
			}
		}
		r := build(all...).WithSequencing(RecordSequence)
		p := &Publish{HasShard: true, Shard: 7, Records: r}
		h, payload := splitFrame(t, AppendPublish(nil, p))
		decoded, err := DecodePublish(h.Flags, payload)
		if err != nil || decoded.Shard != 7 || decoded.Records.CheckPublishMetadata() != nil || !slices.Equal(describeRecords(decoded.Records), want) {
			t.Fatalf("seed %d: the publish changed: %v", seed, err)
		}
		at := 1 + rng.Uint32N(r.Count-1)
		r.Meta = Metadata(nil).Join(r.Slice(0, at)).Join(r.Slice(at, r.Count))
		if r.Meta.check(r.Count) != nil || !slices.Equal(describeRecords(r), want) {
			t.Fatalf("seed %d: splitting at %d changed the records", seed, at)
		}
	}
}

func TestRecordsWithMessageIDsKeepTheirFields(t *testing.T) {
	r := build(
		Attributes{ID: []byte("a"), HasProducerTime: true, ProducerTime: 5},
		Attributes{ID: []byte("b"), HasProducerTime: true, ProducerTime: 6},
		Attributes{ID: []byte("c"), Null: true},
	)
	if got, want := describeRecords(r.Without(Duplicates{{Index: 0, Count: 1}})), describeRecords(r)[1:]; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestInvalidRecordFieldsAreRejected(t *testing.T) {
	for name, meta := range map[string]string{
		"delta without a base":    "400103",
		"truncated time":          "40010000",
		"time of no record":       "4000000000000000000001" + "0001",
		"unknown option":          "800110",
		"marker with records":     "800104",
		"marker after a record":   "0001" + "800004",
		"pipelined alone":         "800008" + "0001",
		"null with a payload":     "800101",
		"null header with value":  "880104016101760201",
		"null header that is not": "8801030161000202",
	} {
		in := RecordsOf([]byte("x"))
		in.Meta, _ = hex.DecodeString(meta)
		r, err := ParseRegion(1, in.AppendRegion(nil), true)
		if err == nil && r.CheckPublishMetadata() == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}
