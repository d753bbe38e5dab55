package framebuf

import (
	"errors"
	"io"

	"felix.dev/felix/broker/wire"
)

const (
	// initialSize is small, because a process may have thousands of idle subscriptions.
	initialSize = 4 << 10
	// RetainedSize is the size to which a buffer grows to allow larger reads. It grows further only for a frame that does
	// not fit, and shrinks afterwards.
	RetainedSize = 256 << 10
)

// Buffer reads frames from a byte stream without copying them. It is not safe for concurrent use.
type Buffer struct {
	r io.Reader
	// buf[start:end] was read and not yet consumed.
	buf        []byte
	start, end int
	// err is the error of the last Read. If that Read also returned data, the next Fill reports the error.
	err error
	// full is set if the last Read filled the buffer, which suggests that a larger buffer would save calls.
	full bool
}

// New returns a Buffer that reads from r. It allocates on the first Fill.
func New(r io.Reader) *Buffer { return &Buffer{r: r} }

// Peek returns the next frame if it is completely buffered. The payload is valid until the next Fill. After an error,
// the stream is unusable.
func (f *Buffer) Peek() (h wire.Header, payload []byte, ok bool, err error) {
	b := f.buf[f.start:f.end]
	if len(b) < wire.HeaderLen {
		return wire.Header{}, nil, false, nil
	}
	h, err = wire.ParseHeader(b)
	if err != nil {
		return wire.Header{}, nil, false, err
	}
	if h.Length > wire.MaxPayload {
		return wire.Header{}, nil, false, &wire.TooLargeError{Length: h.Length, Limit: wire.MaxPayload}
	}
	n := wire.HeaderLen + int(h.Length)
	if len(b) < n {
		return h, nil, false, nil
	}
	return h, b[wire.HeaderLen:n:n], true, nil
}

// Consume discards the frame that Peek returned.
func (f *Buffer) Consume(h wire.Header) { f.start += wire.HeaderLen + int(h.Length) }

// Fill calls Read once and invalidates the payloads that Peek returned. Call it only when no complete frame is
// buffered. At the end of the stream it returns io.EOF between frames and io.ErrUnexpectedEOF within a frame.
func (f *Buffer) Fill() error {
	if f.err != nil {
		return f.readError()
	}
	f.prepareRead()
	n, err := f.r.Read(f.buf[f.end:])
	f.end += n
	f.full = f.end == len(f.buf)
	f.err = err
	if n == 0 && err != nil {
		return f.readError()
	}
	return nil
}

// Full reports whether the last Fill used all free space, so that the stream may have had more data.
func (f *Buffer) Full() bool { return f.full }

// Len returns the number of buffered bytes.
func (f *Buffer) Len() int { return f.end - f.start }

func (f *Buffer) readError() error {
	if errors.Is(f.err, io.EOF) && f.end > f.start {
		return io.ErrUnexpectedEOF
	}
	return f.err
}

// ClearError allows reading to continue after a deadline was exceeded.
func (f *Buffer) ClearError() { f.err = nil }

// prepareRead frees space after f.end. It moves an incomplete frame to the front, and grows or shrinks the buffer. The
// buffer grows only as bytes arrive, never because of a declared length.
func (f *Buffer) prepareRead() {
	have := f.end - f.start
	size := len(f.buf)
	switch {
	case size == 0:
		size = initialSize
	case have == size:
		size *= 2
	case f.full && size < RetainedSize:
		size *= 2
	case size > RetainedSize && have <= RetainedSize/2:
		size = RetainedSize
	}
	f.full = false
	if size == len(f.buf) {
		if f.start > 0 {
			copy(f.buf, f.buf[f.start:f.end])
		}
	} else {
		b := make([]byte, size)
		copy(b, f.buf[f.start:f.end])
		f.buf = b
	}
	f.start, f.end = 0, have
}
