package multiplex

import (
	"encoding/binary"
	"math"
	"unicode/utf8"
)

// The CBOR major types and the simple values that flat maps use.
const (
	majorUint  = 0 << 5
	majorBytes = 2 << 5
	majorText  = 3 << 5
	majorMap   = 5 << 5
	cborTrue   = 0xf5
	null       = 0xf6

	majorMask = 7 << 5
	// CBOR stores an integer or length below maxImmediate in the initial byte. The values 24 to 27 mean that it follows
	// in 1, 2, 4 or 8 bytes.
	maxImmediate = 24
)

// mapWriter appends a CBOR map with fewer than maxImmediate scalar fields, whose names have fewer than maxImmediate bytes.
type mapWriter struct {
	b     []byte
	start int
}

func beginMap(dst []byte) mapWriter { return mapWriter{append(dst, majorMap), len(dst)} }

func (w *mapWriter) appendName(name string) {
	w.b[w.start]++
	w.b = append(append(w.b, majorText|byte(len(name))), name...)
}

func (w *mapWriter) appendHead(major byte, n uint64) {
	switch {
	case n < maxImmediate:
		w.b = append(w.b, major|byte(n))
	case n <= math.MaxUint8:
		w.b = append(w.b, major|maxImmediate, byte(n))
	case n <= math.MaxUint16:
		w.b = binary.BigEndian.AppendUint16(append(w.b, major|(maxImmediate+1)), uint16(n))
	case n <= math.MaxUint32:
		w.b = binary.BigEndian.AppendUint32(append(w.b, major|(maxImmediate+2)), uint32(n))
	default:
		w.b = binary.BigEndian.AppendUint64(append(w.b, major|(maxImmediate+3)), n)
	}
}

func (w *mapWriter) null(name string) {
	w.appendName(name)
	w.b = append(w.b, null)
}

// flag appends a field that is true.
func (w *mapWriter) flag(name string) {
	w.appendName(name)
	w.b = append(w.b, cborTrue)
}

func (w *mapWriter) uint(name string, v uint64) {
	w.appendName(name)
	w.appendHead(majorUint, v)
}

func (w *mapWriter) optionalUint(name string, v *uint64) {
	if v != nil {
		w.uint(name, *v)
	}
}

func (w *mapWriter) text(name, v string) {
	w.appendName(name)
	w.appendHead(majorText, uint64(len(v)))
	w.b = append(w.b, v...)
}

func (w *mapWriter) bytes(name string, v []byte) {
	if v == nil {
		w.null(name)
		return
	}
	w.appendName(name)
	w.appendHead(majorBytes, uint64(len(v)))
	w.b = append(w.b, v...)
}

// mapReader reads a mapWriter's fields in the order written. An absent or null field is read as its zero value.
type mapReader struct {
	b          []byte
	fieldsLeft uint64
	failed     bool
}

func readMap(b []byte) mapReader {
	r := mapReader{b: b}
	r.fieldsLeft = r.readHead(majorMap)
	return r
}

// complete reports whether the reads so far were valid and consumed the whole input.
func (r *mapReader) complete() bool { return !r.failed && r.fieldsLeft == 0 && len(r.b) == 0 }

func (r *mapReader) take(n uint64) (b []byte) {
	if r.failed = r.failed || n > uint64(len(r.b)); !r.failed {
		b, r.b = r.b[:n], r.b[n:]
	}
	return b
}

func (r *mapReader) readHead(major byte) (n uint64) {
	if len(r.b) == 0 || r.b[0]&majorMask != major || r.b[0]&^majorMask > maxImmediate+3 {
		r.failed = true
		return 0
	}
	argument := r.b[0] &^ majorMask
	if r.b = r.b[1:]; argument < maxImmediate {
		return uint64(argument)
	}
	for _, c := range r.take(1 << (argument - maxImmediate)) {
		n = n<<8 | uint64(c)
	}
	return n
}

// consumeName consumes the next field's name if it matches, and reports whether a value other than null follows.
func (r *mapReader) consumeName(name string) bool {
	end := 1 + len(name)
	if r.fieldsLeft == 0 || len(r.b) <= end || r.b[0] != majorText|byte(len(name)) || string(r.b[1:end]) != name {
		return false
	}
	r.fieldsLeft--
	if r.b = r.b[end:]; r.b[0] == null {
		r.b = r.b[1:]
		return false
	}
	return true
}

func (r *mapReader) uint(name string) uint64 {
	if !r.consumeName(name) {
		return 0
	}
	return r.readHead(majorUint)
}

func (r *mapReader) optionalUint(name string) *uint64 {
	if !r.consumeName(name) {
		return nil
	}
	return new(r.readHead(majorUint))
}

// text reads a text field. To avoid an allocation, it returns the likely argument, which must be valid UTF-8, if equal.
func (r *mapReader) text(name, likely string) string {
	if !r.consumeName(name) {
		return ""
	}
	b := r.take(r.readHead(majorText))
	if string(b) == likely {
		return likely
	}
	r.failed = r.failed || !utf8.Valid(b)
	return string(b)
}

func (r *mapReader) bytes(name string) []byte {
	if !r.consumeName(name) {
		return nil
	}
	return append([]byte{}, r.take(r.readHead(majorBytes))...)
}
