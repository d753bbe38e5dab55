package codec

import (
	"encoding/binary"
	"math"
)

// AppendUvarints appends each value to b as an unsigned varint.
func AppendUvarints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

// AppendField appends field to b, prefixed with its length as a varint.
func AppendField(b, field []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}

// CutField reverses AppendField, and also returns the remaining bytes. It returns false if b is malformed.
func CutField(b []byte) (field, rest []byte, ok bool) {
	d := Decoder{Rest: b}
	field = d.Field()
	return field, d.Rest, !d.Failed
}

// Decoder reads values from the start of Rest. After a read has failed, all reads return zero values.
type Decoder struct {
	Rest   []byte
	Failed bool
}

// Fail marks the input as malformed.
func (d *Decoder) Fail() { d.Rest, d.Failed = nil, true }

// End returns malformed unless all input was decoded.
func (d *Decoder) End(malformed error) error {
	if d.Failed || len(d.Rest) > 0 {
		return malformed
	}
	return nil
}

// AtMost reads a varint, and fails if it exceeds limit.
func (d *Decoder) AtMost(limit uint64) uint64 {
	v, n := binary.Uvarint(d.Rest)
	if n <= 0 || v > limit {
		d.Fail()
		return 0
	}
	d.Rest = d.Rest[n:]
	return v
}

// Uvarint reads a varint.
func (d *Decoder) Uvarint() uint64 { return d.AtMost(math.MaxUint64) }

// Uvarint32 reads a varint of up to 32 bits.
func (d *Decoder) Uvarint32() uint32 { return uint32(d.AtMost(math.MaxUint32)) }

// Bool reads a varint that is 0 or 1.
func (d *Decoder) Bool() bool { return d.AtMost(1) == 1 }

// Bytes reads n bytes.
func (d *Decoder) Bytes(n uint64) []byte {
	if n > uint64(len(d.Rest)) {
		d.Fail()
		return nil
	}
	b := d.Rest[:n:n]
	d.Rest = d.Rest[n:]
	return b
}

// Field reads a field that [AppendField] wrote.
func (d *Decoder) Field() []byte { return d.Bytes(d.Uvarint()) }

// Byte reads one byte.
func (d *Decoder) Byte() byte { return d.fixed(1)[0] }

// Fixed16 reads an integer of 2 bytes.
func (d *Decoder) Fixed16() uint16 { return binary.BigEndian.Uint16(d.fixed(2)) }

// Fixed32 reads an integer of 4 bytes.
func (d *Decoder) Fixed32() uint32 { return binary.BigEndian.Uint32(d.fixed(4)) }

// Fixed64 reads an integer of 8 bytes.
func (d *Decoder) Fixed64() uint64 { return binary.BigEndian.Uint64(d.fixed(8)) }

var zeros [8]byte

func (d *Decoder) fixed(n uint64) []byte {
	if b := d.Bytes(n); b != nil {
		return b
	}
	return zeros[:]
}
