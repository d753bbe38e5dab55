package stream

import (
	"encoding/binary"
	"iter"
)

// dedupWindow is how many batches per producer are remembered. Retrying an older one fails with SequenceExpired.
const dedupWindow = 64

// batchInfo identifies a written idempotent batch.
type batchInfo struct {
	offset uint64
	count  uint32
	digest uint64
}

func (b batchInfo) end() uint64 { return b.offset + uint64(b.count) }

// appendPacked encodes b, which usually takes 10 to 12 bytes if its offset is relative to a nearby batch.
func (b batchInfo) appendPacked(dst []byte) []byte {
	return binary.LittleEndian.AppendUint64(binary.AppendUvarint(binary.AppendUvarint(dst, b.offset), uint64(b.count)), b.digest)
}

// unpackBatch decodes the result of appendPacked. It returns the number of bytes read, or 0 if src is invalid.
func unpackBatch(src []byte) (batchInfo, int) {
	offset, n := binary.Uvarint(src)
	if n <= 0 {
		return batchInfo{}, 0
	}
	count, m := binary.Uvarint(src[n:])
	if m <= 0 || len(src) < n+m+8 {
		return batchInfo{}, 0
	}
	return batchInfo{offset, uint32(count), binary.LittleEndian.Uint64(src[n+m:])}, n + m + 8
}

// producer is the state of one producer that numbers its batches.
type producer struct {
	next uint64    // the expected sequence number
	last batchInfo // the batch before next, whose offset orders producers by activity
	// window has the packed batches before last, oldest first. Each offset is the distance to the following batch.
	window []byte
	n      uint8 // number of remembered batches, including last
}

// push makes b the last batch.
func (p *producer) push(b batchInfo) {
	if p.n == dedupWindow {
		_, size := unpackBatch(p.window)
		p.window = append(p.window[:0], p.window[size:]...)
		p.n--
	}
	if p.n > 0 {
		var scratch [24]byte
		packed := batchInfo{b.offset - p.last.offset, p.last.count, p.last.digest}.appendPacked(scratch[:0])
		if need := len(p.window) + len(packed); need > cap(p.window) { // append would double the capacity
			p.window = append(make([]byte, 0, (need+63)&^63), p.window...)
		}
		p.window = append(p.window, packed...)
	}
	p.last = b
	p.n++
}

// batches yields the remembered batches with their sequence numbers, oldest first.
func (p *producer) batches() iter.Seq2[uint64, batchInfo] {
	return func(yield func(uint64, batchInfo) bool) {
		var all [dedupWindow]batchInfo
		rest := p.window
		for i := range p.n - 1 {
			b, size := unpackBatch(rest)
			all[i], rest = b, rest[size:]
		}
		all[p.n-1] = p.last
		for i := p.n - 1; i > 0; i-- {
			all[i-1].offset = all[i].offset - all[i-1].offset
		}
		for i, b := range all[:p.n] {
			if !yield(p.next-uint64(p.n)+uint64(i), b) {
				return
			}
		}
	}
}

// check is like producers.check, for a batch of this producer.
func (p *producer) check(publish *Publish) (*batchInfo, error) {
	switch {
	case publish.Sequence == p.next:
		return nil, nil
	case publish.Sequence > p.next:
		return nil, &RefusedError{Reason: SequenceGap, Expected: p.next}
	}
	for sequence, b := range p.batches() {
		if sequence == publish.Sequence {
			return new(b).checkDuplicate(publish)
		}
	}
	return nil, &RefusedError{Reason: SequenceExpired}
}
