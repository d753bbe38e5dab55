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
