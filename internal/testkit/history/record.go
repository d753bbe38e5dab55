package history

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// ID identifies a record by its source and number. A source numbers its records in publish order from 1, so the zero ID
// is invalid.
type ID struct {
	Source uint32
	Number uint64
}

// String describes the record.
func (i ID) String() string { return fmt.Sprintf("record %d of source %d", i.Number, i.Source) }

// Head is the size of the header that encodes a payload's ID, and therefore the minimum payload size.
const Head = 12

// fillPattern supplies the payload bytes after the header. It is 256 bytes longer than the largest record, because each
// record starts at a different position in it.
var fillPattern = func() []byte {
	b := make([]byte, 1<<20+256)
	for i := range b {
		b[i] = byte(i) ^ byte(i>>8)
	}
	return b
}()

// Payload returns the record's unique payload. size is clamped to between Head bytes and 1 MiB.
func (i ID) Payload(size int) []byte {
	b := make([]byte, min(max(size, Head), len(fillPattern)-256))
	binary.BigEndian.PutUint32(b, i.Source)
	binary.BigEndian.PutUint64(b[4:], i.Number)
	copy(b[Head:], fillPattern[i.Number%256:])
	return b
}

// Parse returns the ID in a payload. It returns an error if any byte differs from what ID.Payload generates.
func Parse(b []byte) (ID, error) {
	if len(b) < Head {
		return ID{}, fmt.Errorf("a record of %d bytes is none of ours", len(b))
	}
	i := ID{binary.BigEndian.Uint32(b), binary.BigEndian.Uint64(b[4:])}
	if rest := b[Head:]; i.Number == 0 || len(rest) > len(fillPattern)-256 || !bytes.Equal(rest, fillPattern[i.Number%256:][:len(rest)]) {
		return i, fmt.Errorf("%s is damaged", i)
	}
	return i, nil
}
