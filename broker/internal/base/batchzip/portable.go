package batchzip

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
)

// maxPortableWindow is the largest Zstandard window that libzstd accepts by default.
const maxPortableWindow = 128 << 20

// Portable reports whether a decoded batch uses its codec as Kafka's clients do. Decompress accepts more, such as
// concatenated frames, at which some consumers would fail or lose records.
func (b *Batch) Portable() bool {
	if b.irregular {
		return false
	}
	switch b.Codec {
	case Gzip: // each member ends with its size
		return len(b.Data) >= 4 && int64(binary.LittleEndian.Uint32(b.Data[len(b.Data)-4:])) == int64(b.RawBytes)
	case Snappy:
		versions, framed := bytes.CutPrefix(b.Data, []byte(xerialMagic))
		return (!framed || bytes.HasPrefix(versions, []byte{0, 0, 0, 1, 0, 0, 0, 1})) && b.strictSnappy
	case LZ4:
		return isOneLZ4Frame(b.Data)
	case Zstd:
		return isOneZstdFrame(b.Data)
	default:
		return false
	}
}

// Decompress is like the function of that name for b.Data. It also notes for Portable whether Snappy data uses the S2
// extensions.
func (b *Batch) Decompress(buf []byte) ([]byte, error) {
	if b.Codec == Snappy {
		out, err := decodeSnappy(buf[:0], b.Data, snappy.DecodeStrict)
		if b.strictSnappy = err == nil; b.strictSnappy || errors.Is(err, ErrBufferFull) {
			return out, err
		}
	}
	return Decompress(buf, b.Codec, b.Data)
}

// isOneLZ4Frame also requires independent blocks and no dictionary.
func isOneLZ4Frame(data []byte) bool {
	const magic, required, blockSums, contentSize, contentSum = "\x04\x22\x4d\x18", 0x60, 0x10, 0x08, 0x04
	if len(data) < 7 || string(data[:4]) != magic || data[4]&^(blockSums|contentSize|contentSum) != required {
		return false
	}
	optional := func(flag byte, size int64) int64 { return size * int64(min(data[4]&flag, 1)) }
	for at := 7 + optional(contentSize, 8); at+4 <= int64(len(data)); {
		size := binary.LittleEndian.Uint32(data[at:])
		if at += 4; size == 0 {
			return at+optional(contentSum, 4) == int64(len(data))
		}
		at += int64(size&^(1<<31)) + optional(blockSums, 4)
	}
	return false
}

func isOneZstdFrame(data []byte) bool {
	const lastBlock, blockType, repeatedByte = 1, 6, 2
	var h zstd.Header
	if h.Decode(data) != nil || h.Skippable || h.WindowSize > maxPortableWindow {
		return false
	}
	end := len(data)
	if h.HasCheckSum {
		end -= 4
	}
	for at := h.HeaderSize; at+3 <= end; {
		header := int(data[at]) | int(data[at+1])<<8 | int(data[at+2])<<16
		size := header >> 3
		if header&blockType == repeatedByte {
			size = 1
		}
		if at += 3 + size; header&lastBlock != 0 {
			return at == end
		}
	}
	return false
}
