package batchzip

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"testing"

	"github.com/pierrec/lz4/v4"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func encodeLZ4(t *testing.T, raw []byte, options ...lz4.Option) []byte {
	t.Helper()
	var frame bytes.Buffer
	w := lz4.NewWriter(&frame)
	testkit.Must(t, w.Apply(options...))
	_, err := w.Write(raw)
	testkit.Must(t, errors.Join(err, w.Close()))
	return frame.Bytes()
}

// The first four frames were written by kafka-python 3.0.13 and liblz4 1.9.4.
func TestLZ4FramesOfProducersAreAccepted(t *testing.T) {
	const block = "16000000cf6f7264657220706169642c200c00cc506169642c20"
	want := bytes.Repeat([]byte("order paid, "), 20)
	frames := make(map[string][]byte)
	for name, text := range map[string]string{
		"kafka-python":      "04224d186840f000000000000000b9" + block + "00000000",
		"no optional field": "04224d18604082" + block + "00000000",
		"all checksums":     "04224d187c40f0000000000000001c" + block + "696d8a3800000000b7775e11",
		"linked blocks":     "04224d184040c016000000cf6f7264657220706169642c200c0054506169642c200a0000000f780060506169642c2000000000",
	} {
		frame, err := hex.DecodeString(text)
		testkit.Must(t, err)
		frames[name] = frame
	}
	frames["Go writer"] = encodeLZ4(t, want)
	// Go writers before lz4 4.1.31 declare this size after a Reset.
	frames["content size 0"] = withContentSize(t, frames["kafka-python"], 0)
	for name, frame := range frames {
		if got, err := Decompress(make([]byte, len(want)+spareBytes), LZ4, frame); err != nil || !bytes.Equal(got, want) {
			t.Errorf("decompress the frame %q: got %q, %v, want %q", name, got, err, want)
		}
	}
}

// withContentSize returns a copy of a frame with another declared size and a valid header checksum.
func withContentSize(t *testing.T, frame []byte, size uint64) []byte {
	t.Helper()
	const sizeAt, checksumAt = 6, 14
	frame = bytes.Clone(frame)
	binary.LittleEndian.PutUint64(frame[sizeAt:], size)
	for checksum := range 256 { // the library does not export its hash
		frame[checksumAt] = byte(checksum)
		if valid, _ := lz4.ValidFrameHeader(frame); valid {
			return frame
		}
	}
	t.Fatalf("find the header checksum of %x: got none, want one", frame[:checksumAt])
	return nil
}

// Releases 0.4.0 and 0.5.0 accepted and stored such frames.
func TestStoredLZ4FrameWithAWrongContentSizeExpands(t *testing.T) {
	random := make([]byte, 70<<10) // the first block is stored uncompressed
	rng := testkit.Rand(t)
	for i := range random {
		random[i] = byte(rng.Uint32())
	}
	records := wire.RecordsOf(random, bytes.Repeat([]byte("abc"), 30<<10))
	want, err := AppendFrame(nil, 7, Compress(records))
	testkit.Must(t, err)
	b, err := Parse(Compress(records))
	testkit.Must(t, err)
	raw, err := b.Decompress(make([]byte, b.RawBytes+spareBytes))
	testkit.Must(t, err)

	for _, checksums := range []bool{false, true} {
		frame := encodeLZ4(t, raw, lz4.SizeOption(uint64(len(raw))), lz4.BlockSizeOption(lz4.Block64Kb),
			lz4.ChecksumOption(checksums), lz4.BlockChecksumOption(checksums))
		b.Codec, b.Data = LZ4, withContentSize(t, frame, 1)
		if got, err := AppendFrame(nil, 7, b.Append(nil)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("expand with checksums = %t: got %d bytes and %v, want the original %d", checksums, len(got), err, len(want))
		}
		if _, err := b.Decompress(make([]byte, len(raw)+spareBytes)); err == nil {
			t.Errorf("decompress as a produced batch with checksums = %t: got no error, want a rejection", checksums)
		}
	}
}
