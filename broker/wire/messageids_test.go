package wire

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestWithoutKeepsTheOtherRecordsAndTheirAttributes(t *testing.T) {
	describe := func(payload []byte, a Attributes) string {
		return fmt.Sprintf("%s %t %q %q %q", payload, a.Keyed, a.Key, a.Headers, a.Publisher)
	}
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var (
			in         Records
			duplicates Duplicates
			publisher  []byte
			want, got  []string
			offsets    []uint64
		)
		if rng.IntN(2) == 0 {
			publisher = []byte("alice")
			in.Meta = in.Meta.Append(0, Attributes{Publisher: publisher})
		}
		for range 1 + rng.IntN(6) {
			a, count, duplicate := Attributes{ID: []byte("id"), Keyed: rng.IntN(3) == 0}, 1+rng.Uint32N(3), rng.IntN(3) == 0
			if a.Keyed {
				a.Key = []byte("ab")[:rng.IntN(3)]
			}
			if rng.IntN(4) == 0 {
				a.Headers = a.Headers.Append("n", nil)
			}
			in.Meta, a.Publisher = in.Meta.Append(count, a), publisher
			original := rng.Uint64N(50)
			if duplicate {
				duplicates = append(duplicates, Duplicate{in.Count, count, original})
			}
			for i := range count {
				payload := fmt.Append(nil, in.Count)
				in.Bytes, in.Count = AppendRecord(in.Bytes, payload), in.Count+1
				if duplicate {
					offsets = append(offsets, original+uint64(i))
				} else {
					offsets, want = append(offsets, 100+uint64(len(want))), append(want, describe(payload, a))
				}
			}
		}
		out := in.Without(duplicates)
		if _, err := ParseRegion(out.Count, out.AppendRegion(nil), len(out.Meta) > 0); err != nil || out.Meta.HasIDs() || !in.Meta.HasIDs() {
			t.Fatalf("seed %d: %+v, %v", seed, out, err)
		}
		attributes := out.Meta.Reader(0)
		for _, payload := range out.All() {
			got = append(got, describe(payload, attributes.Next()))
		}
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d: got %q, want %q", seed, got, want)
		}
		frame := AppendAck(nil, &Ack{OK: true, HasOffset: true, Offset: 100, Duplicates: duplicates.Encode()})
		h, _ := ParseHeader(frame)
		ack, err := DecodeAck(h.Flags, frame[HeaderLen:])
		for i, want := range offsets {
			if got, duplicate := ack.Duplicates.Decode().Locate(ack.Offset, uint32(i)); err != nil || got != want || duplicate != (want < 100) {
				t.Fatalf("seed %d, record %d: offset %d, duplicate %t, %v; want %d", seed, i, got, duplicate, err, want)
			}
		}
	}
}

func TestInvalidMessageIDsAreRejected(t *testing.T) {
	withID := Attributes{ID: []byte("id")}
	r := RecordsOf(nil, nil)
	for name, meta := range map[string]Metadata{
		"only the first has one": Metadata(nil).Append(1, withID).Append(1, Attributes{}),
		"only the last has one":  Metadata(nil).Append(1, Attributes{}).Append(1, withID),
		"covers no record":       Metadata(nil).Append(0, withID).Append(2, withID),
		"empty":                  {runID, 2, 0},
	} {
		r.Meta = meta
		if _, err := ParseRegion(r.Count, r.AppendRegion(nil), true); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	r.Meta = Metadata(nil).Append(2, withID)
	if r.CheckMetadata() == nil || r.CheckPublishMetadata() != nil {
		t.Error("message IDs must be valid only in a publish")
	}
	one := Metadata(nil).Append(1, withID)
	for _, c := range []struct {
		meta  Metadata
		valid bool
	}{
		{slices.Repeat(one, MaxBatchIDs), true},
		{slices.Repeat(one, MaxBatchIDs+1), false},
		{Metadata(nil).Append(1, Attributes{ID: make([]byte, MaxMessageID)}), true},
		{Metadata(nil).Append(1, Attributes{ID: make([]byte, MaxMessageID+1)}), false},
	} {
		if err := c.meta.CheckIDs(); errors.Is(err, ErrMetadataLimit) == c.valid {
			t.Errorf("%d bytes of metadata: %v", len(c.meta), err)
		}
	}
}

func FuzzDuplicates(f *testing.F) {
	f.Add(string(Duplicates{{1, 2, 3}, {5, 1, 1 << 60}}.Encode()))
	f.Fuzz(func(t *testing.T, data string) {
		ds := EncodedDuplicates(data).Decode()
		if again := ds.Encode().Decode(); !slices.Equal(ds, again) {
			t.Fatalf("%v became %v", ds, again)
		}
	})
}
