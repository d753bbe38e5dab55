package batchzip

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

var update = flag.Bool("update", false, "write the golden files")

// randomRecords returns compressible records. The low bits of the seed select the kind of metadata.
func randomRecords(seed uint64) wire.Records {
	rng := rand.New(rand.NewPCG(seed, 0))
	r := wire.Records{Count: 8 + rng.Uint32N(20)}
	var meta wire.MetadataBuilder
	for i := range r.Count {
		a := wire.Attributes{Keyed: rng.IntN(2) == 0, Null: i > 3 && rng.IntN(4) == 0, HasProducerTime: seed&4 == 0}
		if a.HasProducerTime {
			a.ProducerTime = rng.Int64N(3) << (30 * rng.IntN(3))
		}
		if a.Keyed {
			a.Key = make([]byte, rng.IntN(3))
		}
		if rng.IntN(3) == 0 {
			a.Headers, a.NullHeaders = a.Headers.Append("a", nil).Append("b", []byte("c")), rng.Uint64N(2)
		}
		var payload []byte
		if meta.Add(&a); i <= 3 {
			payload = bytes.Repeat([]byte{byte(i)}, 400)
		} else if !a.Null {
			payload = bytes.Repeat([]byte{byte(i)}, rng.IntN(5))
		}
		r.Bytes = wire.AppendRecord(r.Bytes, payload)
	}
	switch seed % 4 {
	case 0:
		r.Meta = append(r.Meta.Append(0, wire.Attributes{Publisher: []byte("ann")}), meta.Metadata()...)
		return r.WithSequencing(wire.RecordSequence)
	case 1:
		r.Meta = r.Meta.Append(r.Count, wire.Attributes{Keyed: true, Key: []byte("k"), Private: []byte("p")})
	case 2:
		r.Meta = meta.Metadata()
	}
	return r
}

func TestExpandRestoresTheFrame(t *testing.T) {
	for seed := range uint64(500) {
		r := randomRecords(seed)
		encoded, want := Compress(r), wire.AppendOffsetFrame(nil, seed, r)
		if got, err := AppendFrame(nil, seed, encoded); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("seed %d: AppendFrame returned %x, %v, want %x", seed, got, err, want)
		}
		b, err := Parse(encoded)
		testkit.Must(t, errors.Join(err, Verify(encoded)))
		got := fmt.Sprint(FrameSize(encoded), b.Keyless, b.Meta.Sequencing(), b.HasMetadata(), b.Portable())
		if want := fmt.Sprint(len(want), r.Count-r.Meta.CountKeyed(), r.Meta.Sequencing(), len(r.Meta) > 0, true); got != want {
			t.Fatalf("seed %d: size, keyless, sequencing, metadata and portable: got %s, want %s", seed, got, want)
		}
	}
}

func TestCompressLeavesUnsuitableBatchesPlain(t *testing.T) {
	zeros, noise := make([]byte, 4096), make([]byte, 4096)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	withFirst := func(a wire.Attributes) wire.Records {
		r := wire.RecordsOf(zeros, zeros)
		r.Meta = r.Meta.Append(1, a).Append(1, wire.Attributes{})
		return r
	}
	for name, r := range map[string]wire.Records{
		"small":       wire.RecordsOf(zeros[:100]),
		"random":      wire.RecordsOf(noise),
		"mixed times": withFirst(wire.Attributes{HasProducerTime: true}),
		"append time": withFirst(wire.Attributes{TimeMicros: 1}),
		"message ID":  withFirst(wire.Attributes{ID: []byte("id")}),
	} {
		if got := Compress(r); got != nil {
			t.Errorf("Compress(%s) returned %d bytes, want nil", name, len(got))
		}
	}
}

func TestLargeBatchExpandsInPlace(t *testing.T) {
	r := wire.RecordsOf(bytes.Repeat([]byte("abc"), maxScratchBytes), nil, []byte("last"))
	r.Meta = r.Meta.Append(r.Count, wire.Attributes{Keyed: true, Key: []byte("key")})
	want := wire.AppendOffsetFrame([]byte("prefix"), 7, r)
	if got, err := AppendFrame([]byte("prefix"), 7, Compress(r)); err != nil || !bytes.Equal(got, want) {
		t.Errorf("AppendFrame returned %d bytes and %v, want the original %d", len(got), err, len(want))
	}
}

func TestOnlyMinusOneIsAPortableNull(t *testing.T) {
	for zigzagLength, want := range map[byte]bool{1: true, 3: false} {
		record := []byte{12, 0, 0, 0, zigzagLength, 0, 0}
		b := Batch{Codec: Snappy, Count: 1, Data: append([]byte{7, 6 << 2}, record...)} // one literal
		raw, err := b.Decompress(make([]byte, len(record)))
		testkit.Must(t, err)
		_, err = b.Decode(nil, raw)
		if got := b.Portable(); err != nil || got != want {
			t.Errorf("Portable with the encoded key length %d: got %t, %v, want %t", zigzagLength, got, err, want)
		}
	}
}

func TestGoldenBatches(t *testing.T) {
	for seed, name := range []string{"testdata/derived", "testdata/whole"} {
		if r := randomRecords(uint64(seed)); *update {
			testkit.Must(t, errors.Join(os.WriteFile(name+".batch", Compress(r), 0o644), os.WriteFile(name+".frame", wire.AppendOffsetFrame(nil, 7, r), 0o644)))
		}
		encoded, err := os.ReadFile(name + ".batch")
		testkit.Must(t, errors.Join(err, Verify(encoded)))
		want, err := os.ReadFile(name + ".frame")
		testkit.Must(t, err)
		if got, err := AppendFrame(nil, 7, encoded); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s expands to %x, %v, want %x", name, got, err, want)
		}
		for n := range encoded {
			if err := Verify(encoded[:n]); !errors.Is(err, ErrMalformed) {
				t.Errorf("Verify of the first %d bytes of %s: got %v, want ErrMalformed", n, name, err)
			}
		}
	}
}

func FuzzBatch(f *testing.F) {
	for seed := range uint64(8) {
		f.Add(Compress(randomRecords(seed)))
	}
	f.Fuzz(func(t *testing.T, encoded []byte) {
		b, err := Parse(encoded)
		if err != nil {
			return
		}
		if got := b.Append(nil); !bytes.Equal(got, encoded) {
			t.Fatalf("Append after Parse: got %x, want %x", got, encoded)
		}
		if b.Portable(); Verify(encoded) != nil {
			return
		}
		if frame, err := AppendFrame(nil, 0, encoded); err != nil || len(frame) != FrameSize(encoded) {
			t.Fatalf("AppendFrame returned %d bytes and %v, want %d", len(frame), err, FrameSize(encoded))
		}
	})
}
