package lineage

import (
	"encoding/binary"
	"errors"
)

const (
	version     = 1
	headerBytes = 1 + 8 + 8
	termBytes   = 3 * 8
)

// ErrMalformed means that an encoded history is invalid or has an unsupported version.
var ErrMalformed = errors.New("lineage: malformed history")

// Append appends the encoding of h, which includes its most recent MaxTerms terms.
func (h History) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(append(b, version), h.Commit)
	b = binary.BigEndian.AppendUint64(b, h.Last)
	for _, t := range Recent(h.Terms) {
		b = binary.BigEndian.AppendUint64(b, t.Number)
		b = binary.BigEndian.AppendUint64(b, t.Start)
		b = binary.BigEndian.AppendUint64(b, t.ID)
	}
	return b
}

// Recent returns the last MaxTerms terms.
func Recent(terms []Term) []Term { return terms[max(0, len(terms)-MaxTerms):] }

// Decode is the inverse of History.Append.
func Decode(b []byte) (History, error) {
	if n := len(b) - headerBytes; n < 0 || n%termBytes != 0 || n > MaxTerms*termBytes || b[0] != version {
		return History{}, ErrMalformed
	}
	h := History{Commit: binary.BigEndian.Uint64(b[1:]), Last: binary.BigEndian.Uint64(b[9:])}
	var previous Term
	for b = b[headerBytes:]; len(b) > 0; b = b[termBytes:] {
		t := Term{Number: binary.BigEndian.Uint64(b), Start: binary.BigEndian.Uint64(b[8:]), ID: binary.BigEndian.Uint64(b[16:])}
		if t.Number <= previous.Number || t.Start <= previous.Start {
			return History{}, ErrMalformed
		}
		h.Terms, previous = append(h.Terms, t), t
	}
	if h.Commit > h.Last || previous.Start > h.Last {
		return History{}, ErrMalformed
	}
	return h, nil
}
