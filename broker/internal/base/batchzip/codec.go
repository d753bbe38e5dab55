package batchzip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Codec is a compression codec, numbered as in the attributes of a Kafka batch.
type Codec uint8

// The codecs.
const (
	None Codec = iota
	Gzip
	Snappy
	LZ4
	Zstd
)

// maxZstdBlock is the largest decompressed size of a Zstandard block.
const maxZstdBlock = 128 << 10

// ErrBufferFull is returned by Decompress. A larger buffer may still show that the data is corrupt.
var ErrBufferFull = errors.New("the decompressed data does not fit the buffer")

var (
	zstdDecoder             = newZstdDecoder() // has no goroutines, because only DecodeAll is used
	gzipReaders, lz4Readers sync.Pool
)

func newZstdDecoder() *zstd.Decoder {
	d, err := zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderConcurrency(0))
	if err != nil {
		panic("batchzip: invariant: the zstd options are valid: " + err.Error())
	}
	return d
}

// Decompress returns the contents of src in buf, or ErrBufferFull if they exceed its capacity.
func Decompress(buf []byte, codec Codec, src []byte) ([]byte, error) {
	switch codec {
	case Gzip:
		r, ok := gzipReaders.Get().(*gzip.Reader)
		if !ok {
			r = new(gzip.Reader)
		}
		defer gzipReaders.Put(r)
		if err := r.Reset(bytes.NewReader(src)); err != nil {
			return nil, err
		}
		return readAll(buf, r)
	case Snappy:
		return decodeSnappy(buf[:0], src, snappy.Decode)
	case LZ4:
		r, ok := lz4Readers.Get().(*lz4.Reader)
		if !ok {
			r = lz4.NewReader(nil)
		}
		defer lz4Readers.Put(r)
		defer r.Reset(nil) // releases the block buffers
		r.Reset(bytes.NewReader(src))
		return readAll(buf, r)
	default:
		out, err := zstdDecoder.DecodeAll(src, buf[:0])
		// Without a content size, the decoder can report a block that overflows buf as corrupt.
		if errors.Is(err, zstd.ErrDecoderSizeExceeded) || err != nil && cap(buf)-len(out) < maxZstdBlock {
			err = ErrBufferFull
		}
		return out, err
	}
}

func readAll(buf []byte, r io.Reader) ([]byte, error) {
	for buf = buf[:0]; len(buf) < cap(buf); {
		n, err := r.Read(buf[len(buf):cap(buf)])
		if buf = buf[:len(buf)+n]; err == io.EOF {
			return buf, nil
		} else if err != nil {
			return nil, err
		}
	}
	return nil, ErrBufferFull
}

// xerialMagic starts the framing that Java clients put around Snappy blocks. Two 4-byte versions follow it.
const xerialMagic = "\x82SNAPPY\x00"

type snappyDecoder func(dst, block []byte) ([]byte, error)

func decodeSnappy(dst, src []byte, decode snappyDecoder) (_ []byte, err error) {
	if len(src) < len(xerialMagic)+8 || string(src[:len(xerialMagic)]) != xerialMagic {
		return appendSnappyBlock(dst, src, decode)
	}
	for src = src[len(xerialMagic)+8:]; len(src) > 0; {
		if len(src) < 4 || int64(binary.BigEndian.Uint32(src)) > int64(len(src)-4) {
			return nil, io.ErrUnexpectedEOF
		}
		end := 4 + int(binary.BigEndian.Uint32(src))
		if dst, err = appendSnappyBlock(dst, src[4:end], decode); err != nil {
			return nil, err
		}
		src = src[end:]
	}
	return dst, nil
}

func appendSnappyBlock(dst, block []byte, decode snappyDecoder) ([]byte, error) {
	n, err := snappy.DecodedLen(block)
	if err != nil {
		return nil, err
	}
	if n > cap(dst)-len(dst) {
		return nil, ErrBufferFull
	}
	_, err = decode(dst[len(dst):len(dst)+n], block)
	return dst[:len(dst)+n], err
}
