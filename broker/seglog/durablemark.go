package seglog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"path/filepath"

	"felix.dev/felix/broker/vfs"
)

// The durable mark, written by Close, stores an offset (next) below which all records were durable. It is a lower
// bound: a reopened log only grows, so a mark from an earlier Close remains true. A log that ends below its mark has
// lost acknowledged records, which would otherwise look like a torn tail.
//
//	 0  8 bytes  "FELIXEND"
//	 8  u16      version
//	10  6 bytes  zero
//	16  u64      next
//	24  16 bytes incarnation
//	40  u32      CRC-32C of all preceding bytes
const (
	markMagic = "FELIXEND"
	markLen   = 44
)

func appendMark(dst []byte, next uint64, incarnation [16]byte) []byte {
	return appendOffsetFile(dst, markMagic, next, incarnation)
}

func appendOffsetFile(dst []byte, magic string, offset uint64, incarnation [16]byte) []byte {
	start := len(dst)
	dst = append(dst, magic...)
	dst = binary.BigEndian.AppendUint16(dst, formatVersion)
	dst = append(dst, make([]byte, 6)...)
	dst = binary.BigEndian.AppendUint64(dst, offset)
	dst = append(dst, incarnation[:]...)
	return binary.BigEndian.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli))
}

var errBadMark = errors.New("clean-shutdown marker is corrupt")

func parseMark(b []byte) (next uint64, incarnation [16]byte, err error) {
	return parseOffsetFile(b, markMagic)
}

func parseOffsetFile(b []byte, magic string) (offset uint64, incarnation [16]byte, err error) {
	if len(b) != markLen || string(b[:8]) != magic || binary.BigEndian.Uint16(b[8:]) != formatVersion ||
		crc32.Checksum(b[:markLen-4], castagnoli) != binary.BigEndian.Uint32(b[markLen-4:]) {
		return 0, incarnation, errBadMark
	}
	return binary.BigEndian.Uint64(b[16:]), [16]byte(b[24:40]), nil
}

// readMark returns the offset in the durable mark, or 0 if the mark is missing or invalid. The mark is only an
// additional check, so a corrupt one does not prevent opening the log.
func readMark(fsys vfs.FS, dir string, incarnation [16]byte) uint64 {
	b, err := vfs.ReadFile(fsys, filepath.Join(dir, markName))
	if err != nil {
		return 0
	}
	next, inc, err := parseMark(b)
	if err != nil || inc != incarnation {
		return 0
	}
	return next
}
