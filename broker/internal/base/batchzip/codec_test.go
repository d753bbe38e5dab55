package batchzip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestSnappyExtensionsAreAcceptedButNotPortable(t *testing.T) {
	want := bytes.Repeat([]byte("a"), 5000)
	//nolint:staticcheck // S2 is deprecated, but Decompress still accepts it
	for portable, data := range map[bool][]byte{true: s2.EncodeSnappy(nil, want), false: s2.Encode(nil, want)} {
		b := Batch{Codec: Snappy, Data: data}
		got, err := b.Decompress(make([]byte, len(want)))
		if err != nil || !bytes.Equal(got, want) || b.Portable() != portable {
			t.Errorf("decompress %x: got %d bytes, %v and portable %t, want %d bytes and %t", data, len(got), err, b.Portable(), len(want), portable)
		}
	}
}

// librdkafka sends such frames.
func TestZstdFrameWithoutContentSize(t *testing.T) {
	rng := testkit.Rand(t)
	w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	testkit.Must(t, err)
	for range 30 {
		var want []byte
		for size := 1 + rng.IntN(400_000); len(want) < size; {
			want = fmt.Appendf(want, `{"order":%d,"state":"paid"}`, rng.IntN(100))
		}
		var frame bytes.Buffer
		w.Reset(&frame)
		_, err := w.Write(want)
		testkit.Must(t, errors.Join(err, w.Flush(), w.Close()))
		for _, capacity := range []int{rng.IntN(len(want)), len(want) - 1, len(want), len(want) + 1, len(want) + 16, 2 * len(want)} {
			got, err := Decompress(make([]byte, capacity), Zstd, frame.Bytes())
			if fits := capacity >= len(want); !fits && !errors.Is(err, ErrBufferFull) || fits && (err != nil || !bytes.Equal(got, want)) {
				t.Fatalf("decompress %d bytes into %d: got %d bytes and %v, want all if they fit and otherwise ErrBufferFull", len(want), capacity, len(got), err)
			}
		}
	}
}

// A batch that lacks only its trailer has all of its records, so only the codec can detect the truncation.
func TestTruncatedBatchIsRejected(t *testing.T) {
	records := wire.RecordsOf(bytes.Repeat([]byte("order paid, "), 20), []byte("last"))
	raw, _ := new(Batch).encode(nil, records)

	var gzipped bytes.Buffer
	w := gzip.NewWriter(&gzipped)
	_, err := w.Write(raw)
	testkit.Must(t, errors.Join(err, w.Close()))
	xerial := []byte(xerialMagic + "\x00\x00\x00\x01\x00\x00\x00\x01")
	for _, part := range [][]byte{raw[:100], raw[100:]} {
		block := s2.EncodeSnappy(nil, part)
		xerial = append(binary.BigEndian.AppendUint32(xerial, uint32(len(block))), block...)
	}
	zstdFrame, err := AppendZstd(nil, raw)
	testkit.Must(t, err)
	withChecksum, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(true))
	testkit.Must(t, err)

	for _, tc := range []struct {
		name  string
		codec Codec
		data  []byte
	}{
		{"gzip", Gzip, gzipped.Bytes()},
		{"Snappy", Snappy, s2.EncodeSnappy(nil, raw)},
		{"framed Snappy", Snappy, xerial},
		{"LZ4", LZ4, encodeLZ4(t, raw, lz4.ChecksumOption(false))},
		{"LZ4 with checksums", LZ4, encodeLZ4(t, raw, lz4.ChecksumOption(true), lz4.BlockChecksumOption(true))},
		{"Zstandard", Zstd, zstdFrame},
		{"Zstandard with a checksum", Zstd, withChecksum.EncodeAll(raw, nil)},
	} {
		buf := make([]byte, 2*maxZstdBlock)
		for n := range len(tc.data) + 1 {
			b := Batch{Codec: tc.codec, Count: records.Count, Data: tc.data[:n]}
			decompressed, err := b.Decompress(buf)
			if err == nil {
				_, err = b.Decode(nil, decompressed)
			}
			if complete := n == len(tc.data); complete != (err == nil) {
				t.Errorf("decode %d of %d bytes of %s: got error %v, want accepted = %t", n, len(tc.data), tc.name, err, complete)
			}
		}
	}
}
