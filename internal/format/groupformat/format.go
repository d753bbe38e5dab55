package groupformat

import (
	"bytes"
	"encoding/binary"

	"felix.dev/felix/internal/base/codec"
)

// The first byte of a group's header.
const (
	V1 = 1
	V2 = 2
)

// The key of a page, dead letter, last error or copy is the group's name and a subkey: a zero byte, a tag and an offset.
const (
	TagPage       = 'p'
	TagDeadLetter = 'd'
	TagLastError  = 'e'
	TagCopy       = 'r'
	SubkeyLen     = 10
)

// Subkey returns the part of a key that follows the group's name.
func Subkey(tag byte, offset uint64) string {
	key := [SubkeyLen]byte{0, tag}
	binary.BigEndian.PutUint64(key[2:], offset)
	return string(key[:])
}

// OffsetOfKey returns the offset in a key that ends with a subkey.
func OffsetOfKey(key string) uint64 { return binary.BigEndian.Uint64([]byte(key[len(key)-8:])) }

// Flags of a record's copy.
const (
	RecordKeyed = 1 << iota
	RecordNull
	RecordProducerTime // the producer time follows the flags
	RecordNullHeaders  // the mask of null headers follows

	RecordFlags = RecordKeyed | RecordNull | RecordProducerTime | RecordNullHeaders
)

// EncodeDeadLetter returns a stored dead letter.
func EncodeDeadLetter(attempts uint32, unixMS, keyHash uint64, reason string) []byte {
	return append(codec.AppendUvarints(nil, uint64(attempts), unixMS, keyHash), reason...)
}

// Header is a group's header in version 2.
type Header struct {
	Cursor, Next, Skipped, Lost, Unreported, DeadLetters, CopyBytes uint64

	settings      [6]uint64
	createdShards uint64
	rest          []byte // may be empty
}

// ParseHeader returns nil unless b is a header in version 2.
func ParseHeader(b []byte) *Header {
	d := codec.Decoder{Rest: b}
	version := d.Byte()
	h := &Header{Cursor: d.Uvarint(), Next: d.Uvarint(), Skipped: d.Uvarint(), Lost: d.Uvarint(), Unreported: d.Uvarint(), DeadLetters: d.Uvarint(), CopyBytes: d.Uvarint()}
	for i := range h.settings {
		h.settings[i] = d.Uvarint()
	}
	if h.createdShards = d.Uvarint(); version != V2 || d.Failed {
		return nil
	}
	h.rest = bytes.Clone(d.Rest)
	return h
}

// Encode returns the stored header.
func (h *Header) Encode() []byte {
	b := codec.AppendUvarints([]byte{V2}, h.Cursor, h.Next, h.Skipped, h.Lost, h.Unreported, h.DeadLetters, h.CopyBytes)
	return append(codec.AppendUvarints(codec.AppendUvarints(b, h.settings[:]...), h.createdShards), h.rest...)
}

// Restarted returns the header of a group that has h's settings, and has read nothing from offset on.
func (h *Header) Restarted(offset uint64) *Header {
	return &Header{Cursor: offset, Next: offset, settings: h.settings, createdShards: h.createdShards}
}
