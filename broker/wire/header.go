package wire

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Constants of the frame layout.
const (
	Magic   uint32 = 0x464C5831 // "FLX1"
	Version uint16 = 1
	// HeaderLen is the size of a frame header.
	HeaderLen = 12
	// MaxPayload is the largest payload of a frame, in both directions.
	MaxPayload = 16 << 20
	// PreauthMaxPayload is the largest payload that a broker accepts on a stream before the stream has authenticated.
	PreauthMaxPayload = 65536
	// MaxRecordsBytes is the largest size of a batch's encoded records. That many bytes fit in an event frame together
	// with a base offset, a skipped count and a record count.
	MaxRecordsBytes = MaxPayload - 20
	// MaxRecord is the largest record. With its length prefix, it fills MaxRecordsBytes.
	MaxRecord = MaxRecordsBytes - 4
)

// Header is a frame header without its constant fields.
type Header struct {
	Flags  Flags
	Length uint32 // size of the payload in bytes
}

// ParseHeader decodes the first HeaderLen bytes of b. The caller must check Length against its own limit. An error is a
// DecodeError that wraps ErrShort, ErrBadMagic, ErrBadVersion or an UnknownFlagsError. In the last case the header is
// returned too, so that the caller can skip the payload.
func ParseHeader(b []byte) (Header, error) {
	if len(b) < HeaderLen {
		return Header{}, decodeErr("header", ErrShort)
	}
	if m := binary.BigEndian.Uint32(b); m != Magic {
		return Header{}, decodeErr("header", fmt.Errorf("%w %#08x", ErrBadMagic, m))
	}
	if v := binary.BigEndian.Uint16(b[4:]); v != Version {
		return Header{}, decodeErr("header", fmt.Errorf("%w %d", ErrBadVersion, v))
	}
	h := Header{Flags: Flags(binary.BigEndian.Uint16(b[6:])), Length: binary.BigEndian.Uint32(b[8:])}
	if unknown := h.Flags &^ KnownFlags; unknown != 0 {
		return h, decodeErr("header", &UnknownFlagsError{Flags: unknown})
	}
	return h, nil
}

// AppendHeader appends a frame header for a payload of payloadLen bytes, which must be at most MaxPayload.
func AppendHeader(dst []byte, f Flags, payloadLen int) []byte {
	if uint64(payloadLen) > math.MaxUint32 { // the conversion to uint64 makes this check reject a negative length too
		panic("wire: invariant: payload length fits the header")
	}
	dst = binary.BigEndian.AppendUint32(dst, Magic)
	dst = binary.BigEndian.AppendUint16(dst, Version)
	dst = binary.BigEndian.AppendUint16(dst, uint16(f))
	return binary.BigEndian.AppendUint32(dst, uint32(payloadLen))
}

// Kind returns the kind of the frame. See [Flags.Kind].
func (h Header) Kind() (Kind, error) { return h.Flags.Kind() }
