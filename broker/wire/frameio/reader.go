package frameio

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"

	"felix.dev/felix/broker/wire"
)

const (
	// defaultBuffer is small, because a connection can have dozens of idle streams.
	defaultBuffer = 4 << 10
	// initialPayloadSize limits the allocation for a payload before any of it has arrived. Thousands of streams could
	// each declare a payload and never send it.
	initialPayloadSize = 8 << 10
)

// Reader reads frames from a byte stream. Call Next for a header, and then Payload or Skip.
type Reader struct {
	r     *bufio.Reader
	limit uint32
	head  [wire.HeaderLen]byte
}

// NewReader returns a Reader with a buffer of bufSize bytes, or 4 KiB if bufSize is 0. The initial payload limit is
// wire.PreauthMaxPayload.
func NewReader(r io.Reader, bufSize int) *Reader {
	if bufSize <= 0 {
		bufSize = defaultBuffer
	}
	return &Reader{r: bufio.NewReaderSize(r, bufSize), limit: wire.PreauthMaxPayload}
}

// SetLimit sets the largest payload that Next accepts, up to wire.MaxPayload. A broker raises the limit after a stream
// has authenticated. A client can raise it immediately.
func (r *Reader) SetLimit(n int) { r.limit = uint32(max(0, min(n, wire.MaxPayload))) }

// Next reads a frame header. It returns these errors:
//
//   - io.EOF if the stream ends between frames.
//   - *wire.TooLargeError if the payload exceeds the limit. The payload is unread and the stream is unusable.
//   - *wire.UnknownFlagsError, wrapped in a *wire.DecodeError. The header is valid, and Skip advances to the next frame.
//   - wire.ErrBadMagic or wire.ErrBadVersion if the peer uses another protocol or version.
//   - Any error from the underlying reader, wrapped.
func (r *Reader) Next() (wire.Header, error) {
	if _, err := io.ReadFull(r.r, r.head[:]); err != nil {
		if errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return wire.Header{}, io.EOF
		}
		return wire.Header{}, fmt.Errorf("read frame header: %w", err)
	}
	h, err := wire.ParseHeader(r.head[:])
	if errors.Is(err, wire.ErrMalformed) {
		return h, err
	}
	// Check the size before reporting unknown flags, because the caller would otherwise skip an oversized frame.
	if h.Length > r.limit {
		return h, &wire.TooLargeError{Length: h.Length, Limit: r.limit}
	}
	return h, err
}

// HasFrame reports whether a whole frame is buffered, so that reading it cannot block.
func (r *Reader) HasFrame() bool {
	if r.r.Buffered() < wire.HeaderLen {
		return false
	}
	head, _ := r.r.Peek(wire.HeaderLen)
	h, err := wire.ParseHeader(head)
	return err == nil && int64(h.Length) <= int64(r.r.Buffered()-wire.HeaderLen)
}

// Grow enlarges the buffer to size bytes, unless it is already that large.
func (r *Reader) Grow(size int) { r.r = bufio.NewReaderSize(r.r, size) }

// BufferedPayload returns the frame's payload without copying it. The result is valid until the next read. If the
// payload is not completely buffered, BufferedPayload reads nothing and returns false.
func (r *Reader) BufferedPayload(h wire.Header) ([]byte, bool) {
	if int64(h.Length) > int64(r.r.Buffered()) {
		return nil, false
	}
	b, _ := r.r.Peek(int(h.Length))
	_, _ = r.r.Discard(len(b))
	return b, true
}

// Payload reads the payload of the frame whose header Next just returned. The result reuses the memory of the second
// argument if that is large enough. Otherwise the buffer grows as bytes arrive.
func (r *Reader) Payload(h wire.Header, into []byte) ([]byte, error) {
	length := int(h.Length)
	b := into[:0]
	for step := max(cap(b), initialPayloadSize); len(b) < length; step = 2 * len(b) {
		have := len(b)
		want := min(length, step)
		b = slices.Grow(b, want-have)[:want]
		if n, err := io.ReadFull(r.r, b[have:]); err != nil {
			return b[:have+n], payloadErr(err)
		}
	}
	return b, nil
}

// Skip discards the payload of the frame whose header Next just returned.
func (r *Reader) Skip(h wire.Header) error {
	if _, err := io.CopyN(io.Discard, r.r, int64(h.Length)); err != nil {
		return payloadErr(err)
	}
	return nil
}

func payloadErr(err error) error {
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("read frame payload: %w", err)
}
