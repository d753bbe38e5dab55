package batchzip

import (
	"bytes"
	"math/bits"
	"sync"

	"github.com/klauspost/compress/zstd"

	"felix.dev/felix/broker/bufpool"
	"felix.dev/felix/broker/wire"
)

const (
	// minCompressBytes is the size below which the headers would take most of the saving.
	minCompressBytes = 512
	// windowBytes limits the memory of an encoder.
	windowBytes = 256 << 10
	// framingBytes estimates the size of a Kafka record without its key, value and headers.
	framingBytes = 16
)

// Compress returns r as an encoded batch with Zstandard. It returns nil if that saves less than an eighth, or if Kafka's
// format cannot represent r.
func Compress(r wire.Records) []byte {
	if r.Size() < minCompressBytes || r.Size() > maxRegionBytes {
		return nil
	}
	buf := bufpool.Take(r.Size() + min(framingBytes*int(r.Count), r.Size()))
	defer buf.Give()
	b := Batch{Codec: Zstd, Count: r.Count}
	raw, ok := b.encode(buf.B, r)
	if !ok {
		return nil
	}
	out := bufpool.Take(len(raw))
	defer out.Give()
	limit := r.Size() - r.Size()/8
	var err error
	if b.Data, err = AppendZstd(out.B, raw); err != nil || len(b.Data) > limit {
		return nil
	}
	decoded, err := b.Decode(raw[:0], raw)
	if err != nil || !bytes.Equal(decoded.Bytes, r.Bytes) {
		return nil
	}
	if b.Describe(r, decoded.Meta); b.EncodedLen() > limit {
		return nil
	}
	return b.Append(nil)
}

// encode appends r as Kafka's records, and sets the base of their times. It fails if their size is excessive, because
// they repeat shared keys and headers, or if a record's time is neither relative to the base nor that of the batch.
func (b *Batch) encode(dst []byte, r wire.Records) (_ []byte, ok bool) {
	var encoder RecordEncoder
	attributes, limit := r.Meta.Reader(0), min(4*r.Size(), wire.MaxPayload)
	for i, payload := range r.All() {
		a := attributes.Next()
		if i == 0 {
			b.ProducerTimes, b.FirstTime = a.HasProducerTime, a.ProducerTime
		}
		dst = encoder.Append(dst, i, a.ProducerTime-b.FirstTime, &a, payload)
		if a.HasProducerTime != b.ProducerTimes || a.TimeMicros != 0 || len(a.ID) > 0 || len(dst) > limit {
			return nil, false
		}
	}
	return dst, true
}

var zstdEncoders sync.Pool

// AppendZstd appends src as a Zstandard frame.
// It avoids Encoder.EncodeAll, whose channel could not be shared between tests in simulated time.
func AppendZstd(dst, src []byte) (_ []byte, err error) {
	e, ok := zstdEncoders.Get().(*zstd.Encoder)
	if !ok {
		e, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
			zstd.WithWindowSize(windowBytes), zstd.WithEncoderCRC(false))
		if err != nil {
			return nil, err
		}
	}
	defer zstdEncoders.Put(e)
	return appendEncoded(e, dst, src)
}

// AppendZstdWide is like AppendZstd, but slower, and finds repetitions at any distance.
func AppendZstdWide(dst, src []byte) ([]byte, error) {
	e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBetterCompression), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(max(1<<bits.Len(uint(len(src))), zstd.MinWindowSize)), zstd.WithEncoderCRC(false), zstd.WithLowerEncoderMem(true))
	if err != nil {
		return nil, err
	}
	return appendEncoded(e, dst, src)
}

func appendEncoded(e *zstd.Encoder, dst, src []byte) (_ []byte, err error) {
	out := bytes.NewBuffer(dst)
	e.ResetContentSize(out, int64(len(src)))
	if _, err = e.Write(src); err == nil {
		err = e.Close()
	}
	return out.Bytes(), err
}
