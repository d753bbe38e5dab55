package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"felix.dev/felix/broker/vfs"
)

// Layout of a file header, which is directly followed by the batches. Integers are big-endian.
//
//	 0  8 bytes  "FELIXWAL"
//	 8  u16      version
//	10  u16      zero
//	12  u32      length of this header
//	16  u64      file number, as in the file name
//	24  16 bytes log id, the same in all files of a log
//	40  u64      number of the first batch
//	48  u64      random salt, which invalidates the old batches in a recycled file
//	56  u32      zero
//	60  u32      CRC-32C of all preceding bytes
const (
	fileHeaderLen = 64
	formatVersion = 1
	fileMagic     = "FELIXWAL"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type fileHeader struct {
	number     uint64
	logID      [16]byte
	firstBatch uint64
	nonce      uint64
}

func encodeFileHeader(h *fileHeader) []byte {
	b := make([]byte, fileHeaderLen)
	copy(b, fileMagic)
	binary.BigEndian.PutUint16(b[8:], formatVersion)
	binary.BigEndian.PutUint32(b[12:], fileHeaderLen)
	binary.BigEndian.PutUint64(b[16:], h.number)
	copy(b[24:], h.logID[:])
	binary.BigEndian.PutUint64(b[40:], h.firstBatch)
	binary.BigEndian.PutUint64(b[48:], h.nonce)
	binary.BigEndian.PutUint32(b[60:], crc32.Checksum(b[:60], castagnoli))
	return b
}

// seed returns the checksum seed for the file's batches. A recycled file gets a new seed, so its old batches are
// invalid.
func (h *fileHeader) seed() uint32 { return crc32.Checksum(encodeFileHeader(h)[16:56], castagnoli) }

var errBadFileHeader = errors.New("file header is corrupt")

// parseFileHeader decodes a file header. It returns ErrFormat for a valid header of an unsupported version.
func parseFileHeader(b []byte) (fileHeader, error) {
	var h fileHeader
	if len(b) < fileHeaderLen || string(b[:8]) != fileMagic ||
		crc32.Checksum(b[:60], castagnoli) != binary.BigEndian.Uint32(b[60:]) {
		return h, errBadFileHeader
	}
	if v := binary.BigEndian.Uint16(b[8:]); v != formatVersion {
		return h, fmt.Errorf("%w: version %d, this release supports version %d", ErrFormat, v, formatVersion)
	}
	if binary.BigEndian.Uint32(b[12:]) != fileHeaderLen {
		return h, errBadFileHeader
	}
	h.number = binary.BigEndian.Uint64(b[16:])
	h.logID = [16]byte(b[24:40])
	h.firstBatch = binary.BigEndian.Uint64(b[40:])
	h.nonce = binary.BigEndian.Uint64(b[48:])
	return h, nil
}

// readFileHeader reads and verifies a file's header. A file gets its name only after its header is synced, so
// a missing header is corruption.
func readFileHeader(f vfs.File, number uint64) (fileHeader, error) {
	var b [fileHeaderLen]byte
	n, err := f.ReadAt(b[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return fileHeader{}, fmt.Errorf("wal: read %s: %w", f.Name(), err)
	}
	h, err := parseFileHeader(b[:n])
	switch {
	case errors.Is(err, ErrFormat):
		return h, fmt.Errorf("%s: %w", f.Name(), err)
	case err != nil:
		return h, &CorruptionError{File: f.Name(), Reason: err.Error()}
	case h.number != number:
		return h, &CorruptionError{File: f.Name(), Reason: fmt.Sprintf("the header has unexpected file number %d", h.number)}
	}
	return h, nil
}
