package wire

import (
	"errors"
	"fmt"
)

// Every decoding error matches ErrMalformed with errors.Is, except TooLargeError and UnknownFlagsError, which a
// receiver handles differently.
var (
	// ErrMalformed means that a frame violates the protocol. It is not retryable.
	ErrMalformed = errors.New("malformed frame")
	// ErrBadMagic means that the peer uses another protocol. The receiver must close the stream.
	ErrBadMagic = fmt.Errorf("%w: bad magic", ErrMalformed)
	// ErrBadVersion means that the peer uses another protocol version. The receiver must close the stream.
	ErrBadVersion = fmt.Errorf("%w: unsupported version", ErrMalformed)
	// ErrShort means that the input ends within a frame's fixed part. If the stream is still open, read more and retry.
	ErrShort = fmt.Errorf("%w: not enough bytes", ErrMalformed)
)

// DecodeError reports which part of a frame could not be decoded.
type DecodeError struct {
	Part string // the part that failed, such as "header", "publish: key" or "message subscribe"
	Err  error
}

func (e *DecodeError) Error() string { return "decode " + e.Part + ": " + e.Err.Error() }

func (e *DecodeError) Unwrap() error { return e.Err }

// UnknownFlagsError reports flag bits that this version does not define. The frame must be rejected. Its length is
// still valid, so a receiver can skip the payload, respond and close the stream.
type UnknownFlagsError struct {
	Flags Flags // the frame's flags, with the known bits cleared
}

func (e *UnknownFlagsError) Error() string {
	return fmt.Sprintf("unknown frame flags %#04x", uint16(e.Flags))
}

// FlagsError reports an invalid combination of known flag bits.
type FlagsError struct {
	Flags  Flags
	Reason string
}

func (e *FlagsError) Error() string {
	return fmt.Sprintf("invalid frame flags %#04x: %s", uint16(e.Flags), e.Reason)
}

// Is reports whether target is ErrMalformed.
func (e *FlagsError) Is(target error) bool { return target == ErrMalformed }

// ReasonTooLarge is the reason of an invalid_request error for a record or batch that exceeds a size limit.
const ReasonTooLarge = "too_large"

// TooLargeError reports a frame whose payload exceeds the receiver's limit. The payload was not read.
type TooLargeError struct {
	Length uint32
	Limit  uint32
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("frame payload of %d bytes is above the limit of %d", e.Length, e.Limit)
}

// RecordTooLargeError identifies a record that exceeds a size limit. The broker rejects the record's whole batch.
type RecordTooLargeError struct {
	Index  int
	Length int
	Limit  int
}

func (e *RecordTooLargeError) Error() string {
	return fmt.Sprintf("record %d of the batch has %d bytes, above the limit of %d", e.Index, e.Length, e.Limit)
}

func decodeErr(part string, err error) error { return &DecodeError{Part: part, Err: err} }

func malformed(part, problem string) error {
	return &DecodeError{Part: part, Err: fmt.Errorf("%w: %s", ErrMalformed, problem)}
}
