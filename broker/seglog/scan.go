package seglog

import (
	"errors"
	"hash/crc32"
	"io"
	"sync"

	"felix.dev/felix/broker/vfs"
)

const (
	scanBufLen       = 256 << 10
	maxPooledScanBuf = 4 * scanBufLen // a buffer grown for one large record is not pooled
)

var scanBufs = sync.Pool{New: func() any { b := make([]byte, scanBufLen); return &b }}

// scanner reads and verifies a segment's records sequentially.
type scanner struct {
	f    vfs.File
	size int64
	seed uint32

	pos  int64  // file position of the next record
	next uint64 // expected base offset of the next record

	buf    []byte // file contents starting at bufPos
	bufPos int64
	pooled *[]byte
}

func newScanner(f vfs.File, size int64, seed uint32, pos int64, next uint64) *scanner {
	p := scanBufs.Get().(*[]byte) //nolint:errcheck // the pool contains only this type
	return &scanner{f: f, size: size, seed: seed, pos: pos, next: next, pooled: p}
}

func (s *scanner) close() {
	if cap(*s.pooled) <= maxPooledScanBuf {
		scanBufs.Put(s.pooled)
	}
}

// errEnd reports that a scanner found zeros or the end of the file in place of a record header.
var errEnd = errors.New("end of records")

// recordError reports an invalid record at a scanner's position. Apart from errEnd, a scanner's other errors
// come from the file system.
type recordError struct{ err error }

func (d *recordError) Error() string { return d.err.Error() }
func (d *recordError) Unwrap() error { return d.err }

// readRecord returns the next record and advances the scanner. body is valid until the next call.
func (s *scanner) readRecord() (h recordHeader, body []byte, err error) {
	b, err := s.peek(recordHeaderLen)
	if err != nil {
		return h, nil, err
	}
	if isZero(b) {
		// Zeros end the records cleanly only if no data follows them. classifyTail checks for such data.
		return h, nil, errEnd
	}
	if len(b) >= recordHeaderLen && b[17]&flagProducer != 0 {
		if b, err = s.peek(maxHeaderLen); err != nil {
			return h, nil, err
		}
	}
	h, err = parseRecordHeader(b, s.seed)
	if err != nil {
		return h, nil, &recordError{err}
	}
	if h.base != s.next {
		return h, nil, &recordError{errNotContiguous}
	}
	if s.pos+int64(h.size()) > s.size {
		return h, nil, &recordError{errTruncatedRecord}
	}
	b, err = s.peek(h.size())
	if err != nil {
		return h, nil, err
	}
	if len(b) < h.size() {
		return h, nil, &recordError{errTruncatedRecord}
	}
	body = b[h.headerLen():h.size()]
	if crc32.Checksum(body, castagnoli) != h.bodyCRC {
		return h, nil, &recordError{errBodyCRC}
	}
	h.noteBody(body)
	s.pos += int64(h.size())
	s.next = h.next()
	return h, body, nil
}

// nextExceeds reports whether the next record has a valid header, is not sparse, and has a body above n bytes.
func (s *scanner) nextExceeds(n int) bool {
	b, err := s.peek(maxHeaderLen)
	if err != nil {
		return false
	}
	h, err := parseRecordHeader(b, s.seed)
	return err == nil && h.kind != KindSparse && h.size()-h.headerLen() > n
}

// peek returns n bytes at the scanner's position, or fewer at the end of the file.
func (s *scanner) peek(n int) ([]byte, error) {
	if off := s.pos - s.bufPos; off >= 0 && off+int64(n) <= int64(len(s.buf)) {
		return s.buf[off : off+int64(n)], nil
	}
	want := int64(max(n, scanBufLen))
	want = max(min(want, s.size-s.pos), 0)
	if int64(cap(*s.pooled)) < want {
		*s.pooled = make([]byte, want)
	}
	b := (*s.pooled)[:want]
	got, err := s.f.ReadAt(b, s.pos)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	s.buf, s.bufPos = b[:got], s.pos
	return s.buf[:min(n, got)], nil
}

// scanIOError returns err if it is a file system error, and nil if it is errEnd or a *recordError.
func scanIOError(err error) error {
	var d *recordError
	if errors.Is(err, errEnd) || errors.As(err, &d) {
		return nil
	}
	return err
}
