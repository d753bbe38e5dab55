package wal

import "hash/crc32"

// minCheckedBytes is the size from which reusing a checksum is faster than computing it again.
const minCheckedBytes = 16 << 10

// checkedSpan is a part of a buffer whose CRC-32C is known for one initial value.
type checkedSpan struct {
	from, to  int
	seed, crc uint32
}

// updateCRC returns crc32.Update for b[from:] without reading the spans, which must be in order and must not overlap.
func updateCRC(crc uint32, b []byte, from int, spans []checkedSpan) uint32 {
	for _, s := range spans {
		crc = crc32.Update(crc, castagnoli, b[from:s.from])
		// A CRC is linear, so another initial value changes the result by an amount that does not depend on the data.
		crc, from = s.crc^shiftCRC(crc^s.seed, s.to-s.from), s.to
	}
	return crc32.Update(crc, castagnoli, b[from:])
}

// shiftCRC multiplies crc by x^(8n), which is the effect of n more bytes. Package crc32 has no such function.
func shiftCRC(crc uint32, n int) uint32 {
	for i := 0; n > 0; i, n = i+1, n>>1 {
		if n&1 != 0 {
			crc = multiplyCRC(crc, byteShifts[i])
		}
	}
	return crc
}

// byteShifts[i] is x^(8·2^i).
var byteShifts = func() (shifts [32]uint32) {
	shifts[0] = 1 << (31 - 8)
	for i := 1; i < len(shifts); i++ {
		shifts[i] = multiplyCRC(shifts[i-1], shifts[i-1])
	}
	return shifts
}()

// multiplyCRC multiplies two polynomials modulo Castagnoli's. As in package crc32, the highest bit is x^0.
func multiplyCRC(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b & -(a >> 31)
		b = b>>1 ^ crc32.Castagnoli&-(b&1)
	}
	return product
}
