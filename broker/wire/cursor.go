package wire

import (
	"encoding/binary"
	"math"
	"strings"
	"unicode/utf8"
)

// cursor reads the fields of a binary body in order, without allocating. After the first truncated or invalid field,
// invalidField names that field and all reads return zero.
type cursor struct {
	b            []byte
	invalidField string
}

func (c *cursor) take(n int, field string) []byte {
	if c.invalidField != "" {
		return nil
	}
	if n > len(c.b) {
		c.invalidField = field
		return nil
	}
	v := c.b[:n:n]
	c.b = c.b[n:]
	return v
}

func (c *cursor) u8(field string) uint8 {
	if v := c.take(1, field); v != nil {
		return v[0]
	}
	return 0
}

func (c *cursor) u16(field string) uint16 {
	if v := c.take(2, field); v != nil {
		return binary.BigEndian.Uint16(v)
	}
	return 0
}

func (c *cursor) u32(field string) uint32 {
	if v := c.take(4, field); v != nil {
		return binary.BigEndian.Uint32(v)
	}
	return 0
}

func (c *cursor) u64(field string) uint64 {
	if v := c.take(8, field); v != nil {
		return binary.BigEndian.Uint64(v)
	}
	return 0
}

// bytes16 reads a byte string with a u16 length prefix.
func (c *cursor) bytes16(field string) []byte {
	return c.take(int(c.u16(field)), field)
}

// text16 is like bytes16, but requires valid UTF-8.
func (c *cursor) text16(field string) []byte {
	v := c.bytes16(field)
	if c.invalidField == "" && !utf8.Valid(v) {
		c.invalidField = field
	}
	return v
}

// append16 appends s with a u16 length prefix. The caller must check the length, because append16 panics if s is too
// long.
func append16[T ~string | ~[]byte](dst []byte, s T) []byte {
	if len(s) > 1<<16-1 {
		panic("wire: invariant: byte string fits its 16 bit length")
	}
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(s)))
	return append(dst, s...)
}

// truncateUTF8 returns s as valid UTF-8 of at most n bytes. Truncating a human-readable string is better than sending a
// frame that the peer rejects.
func truncateUTF8(s string, n int) string {
	if !utf8.ValidString(s) {
		s = strings.ToValidUTF8(s, "\uFFFD")
	}
	if len(s) <= n {
		return s
	}
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}

// uvarint reads an unsigned LEB128 number of at most 31 bits.
func (c *cursor) uvarint(field string) uint32 {
	if b := c.b; len(b) > 0 && b[0] < 0x80 && c.invalidField == "" { // most counts and lengths have one byte
		c.b = b[1:]
		return uint32(b[0])
	}
	v, n := binary.Uvarint(c.b)
	if c.invalidField == "" && (n <= 0 || v > math.MaxInt32) {
		c.invalidField = field
	}
	if c.take(n, field) == nil {
		return 0
	}
	return uint32(v)
}

func (c *cursor) bytesVar(field string) []byte { return c.take(int(c.uvarint(field)), field) }

func appendVar[T ~string | ~[]byte](dst []byte, s T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}
