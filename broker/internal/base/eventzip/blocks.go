package eventzip

import (
	"encoding/binary"
	"math"
)

const (
	// SyncMarker is the end of an empty stored block, and thus of every result of Cache.Append.
	SyncMarker = "\x00\x00\xff\xff"
	// emptyBlock is a whole empty stored block. A decoder may withhold the text of other stored blocks until it arrives.
	emptyBlock = "\x00" + SyncMarker
	// storedHeaderBytes is the size of a stored block without its text.
	storedHeaderBytes = len(emptyBlock)
)

// MaxSize returns a buffer size that fits the blocks of a text of n bytes.
func MaxSize(n int) int { return n + (n/maxTextBytes+1)*4*storedHeaderBytes }

// AppendStored appends text as uncompressed blocks, which end with a sync marker.
func AppendStored(dst, text []byte) []byte {
	return append(AppendPrefix(dst, text), emptyBlock...)
}

// AppendPrefix appends text as uncompressed blocks without a sync marker. Other blocks must follow.
func AppendPrefix(dst, text []byte) []byte {
	for len(text) > 0 {
		n := min(len(text), math.MaxUint16)
		dst = append(dst, 0)
		dst = binary.LittleEndian.AppendUint16(dst, uint16(n))
		dst = binary.LittleEndian.AppendUint16(dst, ^uint16(n))
		dst = append(dst, text[:n]...)
		text = text[n:]
	}
	return dst
}
