package seglog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"sort"
)

// index is a sparse map from offsets to record positions in one segment. It is only an optimization: a
// missing, corrupt or stale index is rebuilt from the segment.
type index struct {
	entries []indexEntry // ascending; the first record, at segmentHeaderLen, has no entry
	end     int64        // position after the last record
	next    uint64       // offset after the last record
	newest  int64        // latest record time in Unix microseconds, or 0 if there are no records
	records uint64
	savings savings
}

type indexEntry struct {
	offset uint64
	pos    int64
}

// lookup returns a position at or before the record that contains offset.
func (x *index) lookup(offset uint64) indexEntry {
	i := sort.Search(len(x.entries), func(i int) bool { return x.entries[i].offset > offset })
	if i == 0 {
		return indexEntry{pos: segmentHeaderLen}
	}
	return x.entries[i-1]
}

// needsEntry reports whether the record at pos needs an entry. The every parameter is the bytes between entries.
func (x *index) needsEntry(pos int64, every int) bool {
	last := int64(segmentHeaderLen)
	if n := len(x.entries); n > 0 {
		last = x.entries[n-1].pos
	}
	return pos-last >= int64(every)
}

func (x *index) extend(next uint64, time, end int64) {
	x.end, x.next = end, next
	x.newest = max(x.newest, time)
	x.records++
}

// add indexes a record that occupies the positions [pos, end).
func (x *index) add(h *recordHeader, pos, end int64, every int) {
	if x.needsEntry(pos, every) {
		x.entries = append(x.entries, indexEntry{offset: h.base, pos: pos})
	}
	if h.compressed || h.saved > 0 {
		x.savings.add(pos, h.saved)
	}
	x.extend(h.next(), h.time, end)
}

// Layout of an index file. Integers are big-endian.
//
//	 0  8 bytes  "FELIXIDX"
//	 8  u16      version
//	10  u16      zero
//	12  u32      number of entries
//	16  u64      base offset of the segment
//	24  16 bytes incarnation
//	40  u64      end: position after the segment's last record
//	48  u64      next: offset after the segment's last record
//	56  i64      newest: latest record time, microseconds
//	64  u64      records
//	72  entries, each u64 offset, u64 position
//	    i64, u64 savings: bytes and position; only if the segment has a compressed record
//	    u32      CRC-32C of all preceding bytes
const (
	indexMagic     = "FELIXIDX"
	indexHeaderLen = 72
	indexEntryLen  = 16
	savingsLen     = 16
)

func appendIndex(dst []byte, base uint64, incarnation [16]byte, x *index) []byte {
	start := len(dst)
	dst = append(dst, indexMagic...)
	dst = binary.BigEndian.AppendUint16(dst, formatVersion)
	dst = binary.BigEndian.AppendUint16(dst, 0)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(x.entries)))
	dst = binary.BigEndian.AppendUint64(dst, base)
	dst = append(dst, incarnation[:]...)
	dst = binary.BigEndian.AppendUint64(dst, uint64(x.end))
	dst = binary.BigEndian.AppendUint64(dst, x.next)
	dst = binary.BigEndian.AppendUint64(dst, uint64(x.newest))
	dst = binary.BigEndian.AppendUint64(dst, x.records)
	for _, e := range x.entries {
		dst = binary.BigEndian.AppendUint64(dst, e.offset)
		dst = binary.BigEndian.AppendUint64(dst, uint64(e.pos))
	}
	if x.savings != (savings{}) {
		dst = binary.BigEndian.AppendUint64(dst, uint64(x.savings.bytes))
		dst = binary.BigEndian.AppendUint64(dst, uint64(x.savings.from))
	}
	return binary.BigEndian.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli))
}

var errBadIndex = errors.New("index is corrupt or belongs to another segment")

func parseIndex(b []byte, base uint64, incarnation [16]byte) (*index, error) {
	if len(b) < indexHeaderLen+4 || string(b[:8]) != indexMagic {
		return nil, errBadIndex
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	n := binary.BigEndian.Uint32(b[12:])
	extra := int64(len(body)) - indexHeaderLen - int64(n)*indexEntryLen
	if binary.BigEndian.Uint16(b[8:]) != formatVersion || extra != 0 && extra != savingsLen ||
		crc32.Checksum(body, castagnoli) != sum ||
		binary.BigEndian.Uint64(b[16:]) != base || [16]byte(b[24:40]) != incarnation {
		return nil, errBadIndex
	}
	x := &index{
		end:     int64(binary.BigEndian.Uint64(b[40:])),
		next:    binary.BigEndian.Uint64(b[48:]),
		newest:  int64(binary.BigEndian.Uint64(b[56:])),
		records: binary.BigEndian.Uint64(b[64:]),
		entries: make([]indexEntry, n),
	}
	if extra > 0 {
		v := body[len(body)-savingsLen:]
		x.savings = savings{int64(binary.BigEndian.Uint64(v)), int64(binary.BigEndian.Uint64(v[8:]))}
	}
	last := indexEntry{offset: base, pos: segmentHeaderLen}
	for i := range x.entries {
		at := indexHeaderLen + i*indexEntryLen
		e := indexEntry{offset: binary.BigEndian.Uint64(b[at:]), pos: int64(binary.BigEndian.Uint64(b[at+8:]))}
		if e.offset <= last.offset || e.pos <= last.pos {
			return nil, errBadIndex
		}
		x.entries[i], last = e, e
	}
	if x.end < last.pos || x.next < last.offset {
		return nil, errBadIndex
	}
	return x, nil
}
