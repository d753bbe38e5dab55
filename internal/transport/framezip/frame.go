package framezip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"felix.dev/felix/broker/wire"
)

// Flags marks a compressed frame. No other frame sets both of these bits, so compression needs no bit of its own.
const Flags = wire.FlagEvents | wire.FlagEventsLegacy

const (
	// prefixLen is the size of the original frame's flags and payload length, which precede the compressed data.
	prefixLen = 6
	// A frame is compressed only if its payload is at least minPayload bytes and it saves at least 1/minSavingDivisor.
	minPayload       = 256
	minSavingDivisor = 8
	windowBytes      = 1 << 20
)

var (
	encoder = sync.OnceValues(func() (*zstd.Encoder, error) {
		// Omit the checksum, because TLS already protects the frame's integrity.
		return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false), zstd.WithWindowSize(windowBytes))
	})
	decoder = sync.OnceValues(func() (*zstd.Decoder, error) {
		return zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(wire.MaxPayload), zstd.WithDecodeAllCapLimit(true))
	})
)

// Prepare creates the shared encoder and decoder. Without it, they are created on first use.
func Prepare() error {
	enc, err := encoder()
	if err != nil {
		return err
	}
	enc.EncodeAll([]byte{0}, nil) // the first call makes the encoder allocate its internal state
	_, err = decoder()
	return err
}

// Append appends a sequence of whole frames to dst. It compresses each frame unless it is small or shrinks too little.
func Append(dst, frames []byte) ([]byte, error) {
	enc, err := encoder()
	if err != nil {
		return nil, fmt.Errorf("compress frame: %w", err)
	}
	for len(frames) > 0 {
		h, err := wire.ParseHeader(frames)
		if err != nil {
			return nil, fmt.Errorf("compress frame: %w", err)
		}
		n := wire.HeaderLen + int(h.Length)
		dst, frames = appendFrame(dst, enc, h, frames[:n]), frames[n:]
	}
	return dst, nil
}

func appendFrame(dst []byte, enc *zstd.Encoder, h wire.Header, frame []byte) []byte {
	if h.Length < minPayload {
		return append(dst, frame...)
	}
	start := len(dst)
	dst = wire.AppendHeader(dst, Flags, 0)
	dst = binary.BigEndian.AppendUint16(dst, uint16(h.Flags))
	dst = binary.BigEndian.AppendUint32(dst, h.Length)
	dst = enc.EncodeAll(frame[wire.HeaderLen:], dst)
	size := len(dst) - start
	if size > len(frame)-len(frame)/minSavingDivisor {
		return append(dst[:start], frame...)
	}
	wire.AppendHeader(dst[:start], Flags, size-wire.HeaderLen)
	return dst
}

// Expand decompresses the payload of a compressed frame, and returns the original flags and payload. It reuses buf, and
// returns a *wire.TooLargeError if the original payload exceeds wire.MaxPayload.
func Expand(buf, payload []byte) (wire.Flags, []byte, error) {
	if len(payload) < prefixLen {
		return 0, nil, errors.New("compressed frame is truncated")
	}
	flags, size := wire.Flags(binary.BigEndian.Uint16(payload)), binary.BigEndian.Uint32(payload[2:])
	if size > wire.MaxPayload {
		return 0, nil, &wire.TooLargeError{Length: size, Limit: wire.MaxPayload}
	}
	dec, err := decoder()
	if err == nil {
		buf, err = dec.DecodeAll(payload[prefixLen:], slices.Grow(buf[:0], int(size)))
	}
	if err != nil {
		return 0, nil, fmt.Errorf("decompress frame: %w", err)
	}
	if len(buf) != int(size) {
		return 0, nil, fmt.Errorf("compressed frame has %d bytes but declares %d", len(buf), size)
	}
	return flags, buf, nil
}
