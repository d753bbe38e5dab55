package wal

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"felix.dev/felix/broker/vfs"
)

const readWindowLen = 1 << 20

// readWindow is a buffered reader for scanning a file forwards.
type readWindow struct {
	f      vfs.File
	size   int64
	buf    []byte
	bufPos int64 // file position of buf
}

// peek returns n bytes at pos, or fewer at the end of the file. They are valid until the next call.
func (w *readWindow) peek(pos int64, n int) ([]byte, error) {
	if off := pos - w.bufPos; off >= 0 && off+int64(n) <= int64(len(w.buf)) {
		return w.buf[off : off+int64(n)], nil
	}
	want := min(int64(max(n, readWindowLen)), max(w.size-pos, 0))
	if int64(cap(w.buf)) < want {
		w.buf = make([]byte, want)
	}
	got, err := w.f.ReadAt(w.buf[:want], pos)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	w.buf, w.bufPos = w.buf[:got], pos
	return w.buf[:min(n, got)], nil
}

// scanner reads and verifies the batches of a file sequentially.
type scanner struct {
	window  readWindow
	path    string
	seed    uint32
	pos     int64  // file position of the next batch
	next    uint64 // expected number of the next batch
	prevPos int64  // file position of the previous batch, or 0 if there is none

	reason    string // the reason that no batch could be read at pos
	tornBytes int64  // length of the invalid batch at pos, or 0 if it has no valid header
}

// readBatch calls f for each record of the next batch and advances past it. It returns false if there is no valid
// batch. Invalid records in a batch with valid checksums are corruption.
func (s *scanner) readBatch(f func(*record) error) (bool, error) {
	b, err := s.window.peek(s.pos, batchHeaderLen)
	if err != nil {
		return false, err
	}
	h, ok := parseBatchHeader(b, s.seed)
	if !ok || h.number != s.next {
		s.reason, s.tornBytes = "no batch header at this position", 0
		return false, nil
	}
	if b, err = s.window.peek(s.pos, h.size()); err != nil {
		return false, err
	}
	if len(b) < h.size() {
		s.reason, s.tornBytes = "the file ends inside a batch", int64(len(b))
		return false, nil
	}
	body := b[batchHeaderLen : batchHeaderLen+h.length]
	if !h.bodyOK(body, b[batchHeaderLen+h.length:]) {
		s.reason, s.tornBytes = "a batch's checksum does not match", int64(h.size())
		return false, nil
	}
	at, n := 0, uint32(0)
	for at < len(body) {
		var r record
		err := parseRecord(body[at:], &r)
		if err == nil {
			r.pos = s.pos + batchHeaderLen + int64(at)
			err = f(&r)
		}
		if err != nil {
			return false, &CorruptionError{File: s.path, Pos: s.pos + batchHeaderLen + int64(at), Reason: err.Error()}
		}
		at += r.size
		n++
	}
	if n != h.records {
		return false, &CorruptionError{File: s.path, Pos: s.pos, Reason: fmt.Sprintf("batch declares %d records but contains %d", h.records, n)}
	}
	s.prevPos = s.pos
	s.pos += int64(h.size())
	s.next++
	return true, nil
}

// hasLaterBatch reports whether the rest of the file contains the header of a batch numbered above s.next. A batch is
// written only after its predecessor is synced, so such a header proves that the unreadable batch was durable.
func (s *scanner) hasLaterBatch() (bool, error) {
	for pos := s.pos; pos < s.window.size; {
		b, err := s.window.peek(pos, readWindowLen)
		if err != nil {
			return false, err
		}
		for at := 0; ; {
			i := bytes.Index(b[at:], []byte(batchMagic))
			if i < 0 {
				break
			}
			at += i
			if at >= 4 {
				if h, ok := parseBatchHeader(b[at-4:], s.seed); ok && h.number > s.next {
					return true, nil
				}
			}
			at++
		}
		if len(b) < readWindowLen {
			break
		}
		pos += readWindowLen - batchHeaderLen
	}
	return false, nil
}

// ownersByID maps the ids declared so far in one file to their owners.
type ownersByID map[uint32]owner

var errUnknownID = errors.New("a record's id was not declared")
