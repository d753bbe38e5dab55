package kafka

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

// Compression codecs, as numbered in a batch's attributes.
const (
	codecNone = iota
	codecGzip
	codecSnappy
	codecLZ4
	codecZstd
)

var errBufferFull = errors.New("the decompressed data does not fit the buffer")

// decompressor decompresses into buffers of a fixed size. It is safe for concurrent use.
type decompressor struct {
	zstd      *zstd.Decoder
	gzip, lz4 sync.Pool
}

func newDecompressor() *decompressor {
	d, err := zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderConcurrency(0))
	if err != nil {
		panic("kafka: invariant: the zstd options are valid: " + err.Error())
	}
	return &decompressor{zstd: d}
}

// decompress returns the contents of src in buf, or errBufferFull if they exceed its capacity.
func (d *decompressor) decompress(buf []byte, codec int, src []byte) ([]byte, error) {
	switch codec {
	case codecGzip:
		r, ok := d.gzip.Get().(*gzip.Reader)
		if !ok {
			r = new(gzip.Reader)
		}
		defer d.gzip.Put(r)
		if err := r.Reset(bytes.NewReader(src)); err != nil {
			return nil, err
		}
		return readAll(buf, r)
	case codecSnappy:
		return decodeSnappy(buf[:0], src)
	case codecLZ4:
		r, ok := d.lz4.Get().(*lz4.Reader)
		if !ok {
			r = lz4.NewReader(nil)
		}
		defer d.lz4.Put(r)
		defer r.Reset(nil) // releases the block buffers
		r.Reset(bytes.NewReader(src))
		return readAll(buf, r)
	default:
		out, err := d.zstd.DecodeAll(src, buf[:0])
		if errors.Is(err, zstd.ErrDecoderSizeExceeded) {
			err = errBufferFull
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
	return nil, errBufferFull
}

// xerialMagic starts the framing that Java clients put around Snappy blocks. Two 4-byte versions follow it.
const xerialMagic = "\x82SNAPPY\x00"

func decodeSnappy(dst, src []byte) (_ []byte, err error) {
	if len(src) < len(xerialMagic)+8 || string(src[:len(xerialMagic)]) != xerialMagic {
		return appendSnappyBlock(dst, src)
	}
	for src = src[len(xerialMagic)+8:]; len(src) > 0; {
		if len(src) < 4 || int64(binary.BigEndian.Uint32(src)) > int64(len(src)-4) {
			return nil, io.ErrUnexpectedEOF
		}
		end := 4 + int(binary.BigEndian.Uint32(src))
		if dst, err = appendSnappyBlock(dst, src[4:end]); err != nil {
			return nil, err
		}
		src = src[end:]
	}
	return dst, nil
}

func appendSnappyBlock(dst, block []byte) ([]byte, error) {
	n, err := snappy.DecodedLen(block)
	if err != nil {
		return nil, err
	}
	if n > cap(dst)-len(dst) {
		return nil, errBufferFull
	}
	_, err = snappy.Decode(dst[len(dst):len(dst)+n], block)
	return dst[:len(dst)+n], err
}
