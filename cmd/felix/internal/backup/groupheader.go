package backup

import (
	"bytes"
	"encoding/binary"
)

// groupFormatV2 starts a stored consumer group that has settings. See docs/internals/formats/consumer-group.md.
const groupFormatV2 = 2

// The positions of the values in a group's header, which may end after its settings.
const (
	headerCursor       = 0
	headerNext         = 1
	headerDeadLetters  = 5
	headerCopyBytes    = 6
	headerFirstSetting = 7
	headerSettingsEnd  = 14
)

type groupHeader struct {
	values [headerSettingsEnd]uint64
	rest   []byte
}

// parseGroupHeader returns nil unless b is a header in format version 2.
func parseGroupHeader(b []byte) *groupHeader {
	h := new(groupHeader)
	b, isV2 := bytes.CutPrefix(b, []byte{groupFormatV2})
	b, ok := cutUvarints(b, h.values[:])
	if !isV2 || !ok {
		return nil
	}
	h.rest = bytes.Clone(b)
	return h
}

func (h *groupHeader) encode() []byte {
	return append(appendUvarints([]byte{groupFormatV2}, h.values[:]...), h.rest...)
}

// restartedHeader returns the header of a group that has the settings of a stored group, and has read nothing from the
// given offset on. It returns nil if the stored group has no settings.
func restartedHeader(group []byte, offset uint64) []byte {
	h := parseGroupHeader(group)
	if h == nil {
		return nil
	}
	clear(h.values[:headerFirstSetting])
	h.values[headerCursor], h.values[headerNext], h.rest = offset, offset, nil
	return h.encode()
}

func appendUvarints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

// cutUvarints fills values from the start of b.
func cutUvarints(b []byte, values []uint64) (rest []byte, ok bool) {
	for i := range values {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return nil, false
		}
		values[i], b = v, b[n:]
	}
	return b, true
}
