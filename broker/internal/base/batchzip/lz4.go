package batchzip

import (
	"encoding/binary"
	"errors"

	"github.com/pierrec/lz4/v4"
)

// isOneLZ4Frame reports whether data is exactly one frame, with independent blocks and no dictionary.
func isOneLZ4Frame(data []byte) bool {
	return visitLZ4Blocks(data, func([]byte, bool) bool { return true })
}

// visitLZ4Blocks calls visit for each block until it returns false. It reports whether visit accepted every block and
// data satisfies isOneLZ4Frame. It verifies no checksums.
func visitLZ4Blocks(data []byte, visit func(block []byte, compressed bool) bool) bool {
	const magic, required, blockSums, contentSize, contentSum = "\x04\x22\x4d\x18", 0x60, 0x10, 0x08, 0x04
	const uncompressed = 1 << 31
	if len(data) < 7 || string(data[:4]) != magic || data[4]&^(blockSums|contentSize|contentSum) != required {
		return false
	}
	optional := func(flag byte, size int64) int64 { return size * int64(min(data[4]&flag, 1)) }
	for at := 7 + optional(contentSize, 8); at+4 <= int64(len(data)); {
		header := binary.LittleEndian.Uint32(data[at:])
		at += 4
		if header == 0 {
			return at+optional(contentSum, 4) == int64(len(data))
		}
		end := at + int64(header&^uncompressed)
		if end > int64(len(data)) || !visit(data[at:end], header&uncompressed == 0) {
			return false
		}
		at = end + optional(blockSums, 4)
	}
	return false
}

// decompressStoredLZ4 is like Decompress, but also accepts a frame whose header has reserved bits, or a wrong content
// size or block size. Releases 0.4.0 and 0.5.0 accepted such frames from producers and stored them.
func decompressStoredLZ4(buf, frame []byte) ([]byte, error) {
	out, err := Decompress(buf, LZ4, frame)
	corrupt := errors.Is(err, lz4.ErrInvalidBlockChecksum) || errors.Is(err, lz4.ErrInvalidFrameChecksum)
	if err == nil || corrupt {
		return out, err
	}
	out = buf[:0]
	decoded := visitLZ4Blocks(frame, func(block []byte, compressed bool) bool {
		free := out[len(out):cap(out)]
		if !compressed {
			out = out[:len(out)+copy(free, block)]
			return len(block) <= len(free)
		}
		n, err := lz4.UncompressBlock(block, free)
		if err != nil {
			return false
		}
		out = out[:len(out)+n]
		return true
	})
	if !decoded {
		return nil, err
	}
	return out, nil
}
