package batchzip

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"felix.dev/felix/broker/wire"
)

// Decode validates and converts b.Count uncompressed Kafka records, and sets RawBytes, Keyless and MaxTime. It appends the
// payloads to the empty slice values, for which a capacity of len(records) suffices. Passing records[:0] converts them
// in place. The metadata aliases neither slice, and its encoding is part of the stored format.
func (b *Batch) Decode(values, records []byte) (wire.Records, error) {
	var (
		meta    wire.MetadataBuilder
		headers wire.Headers
		all     = kbin.Reader{Src: records}
	)
	b.RawBytes, b.Keyless = len(records), 0
	for i := range int32(b.Count) {
		r := kbin.Reader{Src: all.Span(int(readVarint(&all)))}
		r.Int8() // attributes, which are unused
		a := wire.Attributes{}
		if delta := r.Varlong(); b.ProducerTimes {
			a.HasProducerTime, a.ProducerTime = true, b.FirstTime+delta
			if i == 0 || a.ProducerTime > b.MaxTime {
				b.MaxTime = a.ProducerTime
			}
		}
		offsetDelta := readVarint(&r)
		a.Key = b.readNullable(&r)
		value := b.readNullable(&r)
		if a.Keyed, a.Null = a.Key != nil, value == nil; !a.Keyed {
			b.Keyless++
		}
		a.Headers = headers[:0]
		if !b.readHeaders(&r, &a) || !all.Ok() || offsetDelta != i {
			return wire.Records{}, fmt.Errorf("record %d is malformed", i)
		}
		if len(a.Key) > wire.MaxKey {
			return wire.Records{}, fmt.Errorf("record %d has a key of %d bytes, and the limit is %d", i, len(a.Key), wire.MaxKey)
		}
		headers = a.Headers
		meta.Add(&a)
		values = wire.AppendRecord(values, value)
	}
	if len(all.Src) > 0 {
		return wire.Records{}, errors.New("the batch has data after its last record")
	}
	return wire.Records{Count: b.Count, Bytes: values, Meta: meta.Metadata()}, nil
}

// readHeaders reads the rest of a record, and reports whether the record is well formed.
func (b *Batch) readHeaders(r *kbin.Reader, a *wire.Attributes) bool {
	count := int(readVarint(r))
	if count == 0 {
		return r.Ok() && len(r.Src) == 0
	}
	if count < 0 || count > len(r.Src)/2 { // a header has two lengths
		return false
	}
	a.Headers = slices.Grow(a.Headers, len(r.Src)+count) // a null can grow by a byte
	for i := range count {
		a.AddHeader(i, r.Span(int(readVarint(r))), b.readNullable(r))
	}
	return r.Ok() && len(r.Src) == 0
}

func (b *Batch) readNullable(r *kbin.Reader) []byte {
	n := readVarint(r)
	if n >= 0 {
		return r.Span(int(n))
	}
	b.irregular = b.irregular || n != -1
	return nil
}

// readVarint is like r.Varint, but faster for the values of one or two bytes that most records consist of.
func readVarint(r *kbin.Reader) int32 {
	var v int32
	switch s := r.Src; {
	case len(s) > 0 && s[0] < 0x80:
		v, r.Src = int32(s[0]), s[1:]
	case len(s) > 1 && s[1] < 0x80:
		v, r.Src = int32(s[0]&0x7f)|int32(s[1])<<7, s[2:]
	default:
		return r.Varint()
	}
	return v>>1 ^ -(v & 1)
}

// RecordEncoder encodes Kafka's records. The zero value is ready for use.
type RecordEncoder struct {
	before, after []byte // the fields on either side of the value
}

// Append appends the record at an index of its batch. Its time is relative to the batch's, in milliseconds.
func (e *RecordEncoder) Append(dst []byte, index int, timeDelta int64, a *wire.Attributes, payload []byte) []byte {
	e.before = kbin.AppendVarint(kbin.AppendVarlong(append(e.before[:0], 0), timeDelta), int32(index))
	e.before = append(appendLength(e.before, a.Key, !a.Keyed), a.Key...)
	e.before = appendLength(e.before, payload, a.Null)
	e.after = appendHeaders(e.after[:0], a.Headers, a.NullHeaders)
	dst = kbin.AppendVarint(dst, int32(len(e.before)+len(payload)+len(e.after)))
	return append(append(append(dst, e.before...), payload...), e.after...)
}

func appendLength(dst, field []byte, null bool) []byte {
	if null {
		return kbin.AppendVarint(dst, -1)
	}
	return kbin.AppendVarint(dst, int32(len(field)))
}

func appendHeaders(dst []byte, headers wire.Headers, nulls uint64) []byte {
	dst = kbin.AppendVarint(slices.Grow(dst, len(headers)), int32(headers.Count()))
	for name, value := range headers.WithNulls(nulls) {
		dst = append(appendLength(dst, name, false), name...)
		dst = append(appendLength(dst, value, value == nil), value...)
	}
	return dst
}
