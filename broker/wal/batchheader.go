package wal

import (
	"encoding/binary"
	"hash/crc32"
)

// Layout of a batch, the unit that one commit writes. Integers are big-endian.
//
//	 0  u32  CRC-32C of bytes 4 to 24, initialized with the file's seed
//	 4  4 bytes "FWB1"
//	 8  u64  batch number, consecutive across files
//	16  u32  length of the records
//	20  u32  number of records
//	24  records
//	    u32  CRC-32C of the records, initialized with the header's checksum
const (
	batchHeaderLen  = 24
	batchTrailerLen = 4
	batchMagic      = "FWB1"
)

type batchHeader struct {
	crc     uint32
	number  uint64
	length  int
	records uint32
}

func (h *batchHeader) size() int { return batchHeaderLen + h.length + batchTrailerLen }

// sealBatch fills in the header at the start of b, which the records follow, and appends the trailer.
func sealBatch(b []byte, seed uint32, number uint64, records uint32, checked []checkedSpan) []byte {
	copy(b[4:], batchMagic)
	binary.BigEndian.PutUint64(b[8:], number)
	binary.BigEndian.PutUint32(b[16:], uint32(len(b)-batchHeaderLen))
	binary.BigEndian.PutUint32(b[20:], records)
	crc := crc32.Update(seed, castagnoli, b[4:batchHeaderLen])
	binary.BigEndian.PutUint32(b, crc)
	return binary.BigEndian.AppendUint32(b, updateCRC(crc, b, batchHeaderLen, checked))
}

// parseBatchHeader decodes the header at the start of b. ok is false if there is no valid header.
func parseBatchHeader(b []byte, seed uint32) (h batchHeader, ok bool) {
	if len(b) < batchHeaderLen || string(b[4:8]) != batchMagic {
		return h, false
	}
	h.crc = binary.BigEndian.Uint32(b)
	if crc32.Update(seed, castagnoli, b[4:batchHeaderLen]) != h.crc {
		return h, false
	}
	h.number = binary.BigEndian.Uint64(b[8:])
	length := binary.BigEndian.Uint32(b[16:])
	h.records = binary.BigEndian.Uint32(b[20:])
	if length > maxBatchLen {
		return h, false
	}
	h.length = int(length)
	return h, true
}

// maxBatchLen is the largest length that a valid batch header can state. It allows for the largest Config.BatchBytes,
// one oversized item and the key declarations.
const maxBatchLen = maxBatchBytes + 2*maxItemBytes

func (h *batchHeader) bodyOK(body, trailer []byte) bool {
	return crc32.Update(h.crc, castagnoli, body) == binary.BigEndian.Uint32(trailer)
}
