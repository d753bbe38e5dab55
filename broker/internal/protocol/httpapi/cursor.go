package httpapi

import (
	"crypto/sha256"
	"strconv"
	"strings"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

var earliest = wire.Start{Kind: wire.StartEarliest}

const (
	tagSeparator     = "@"
	horizonSeparator = "~"
	// tagAlphabet has no digits, because shardWriter reads an offset by collecting the digits of an id line.
	tagAlphabet = "bcdfghjkmnpqrstv"
	tagLetters  = 8
)

// eventID is a position in one incarnation of a stream. Its text form is the cursor followed by the tag.
type eventID struct {
	cursor cursor
	tag    string // a result of tagOf; empty if the incarnation is unknown
	// A horizon follows its shard's offset in the text, until the offset reaches it. Only offsets without a tag or a
	// horizon describe a client that has read nothing.
	horizons horizons
	// ranked is set if a newestFilter has put the client's records in order. The text then has a zero before its first
	// offset, which earlier releases accept and omit from their own ids. An id without a tag is never ranked.
	ranked bool
}

// tagOf returns tagSeparator and a digest of an incarnation, or "" if the incarnation is empty.
func tagOf(incarnation string) string {
	if incarnation == "" {
		return ""
	}
	sum, tag := sha256.Sum256([]byte(incarnation)), []byte(tagSeparator)
	for _, b := range sum[:tagLetters] {
		tag = append(tag, tagAlphabet[int(b)%len(tagAlphabet)])
	}
	return string(tag)
}

func parseEventID(text string) (id eventID, ok bool) {
	offsets, letters, tagged := strings.Cut(text, tagSeparator)
	if tagged && (len(letters) != tagLetters || strings.Trim(letters, tagAlphabet) != "") {
		return id, false
	}
	id.tag = text[len(offsets):]
	first := strings.TrimLeft(offsets, ",")
	hasLeadingZero := len(first) > 1 && first[0] == '0' && '0' <= first[1] && first[1] <= '9'
	id.ranked = tagged && hasLeadingZero
	for field := range strings.SplitSeq(offsets, ",") {
		at, h, ok := parsePosition(field, tagged)
		if !ok || len(id.cursor) == catalog.MaxShards {
			return eventID{}, false
		}
		id.cursor, id.horizons = append(id.cursor, at), append(id.horizons, h)
	}
	return id, true
}

// parsePosition parses one shard's part of an event id.
func parsePosition(field string, tagged bool) (at wire.Start, h wire.Horizon, ok bool) {
	if field == "" {
		return earliest, 0, true
	}
	field, suffix, hasHorizon := strings.Cut(field, horizonSeparator)
	offset, err := strconv.ParseUint(field, 10, 64)
	var horizon uint64
	if hasHorizon && err == nil {
		horizon, err = strconv.ParseUint(suffix, 10, 64)
	}
	if hasHorizon || tagged {
		h = wire.HorizonAt(horizon)
	}
	return wire.StartAt(offset), h, err == nil
}

// outdated reports whether the id is known to be from another incarnation than the current one.
func (id eventID) outdated(current stream.Identity) bool {
	return id.tag != "" && current.Incarnation != "" && id.tag != tagOf(current.Incarnation)
}

func (id eventID) append(dst []byte) []byte {
	needsZero := id.ranked && id.tag != ""
	for i, at := range id.cursor {
		if i > 0 {
			dst = append(dst, ',')
		}
		if at.Kind != wire.StartOffset {
			continue
		}
		if needsZero {
			dst, needsZero = append(dst, '0'), false
		}
		dst = strconv.AppendUint(dst, at.Offset, 10)
		if horizon := id.horizons.at(i).Offset(); horizon > at.Offset {
			dst = strconv.AppendUint(append(dst, horizonSeparator...), horizon, 10)
		}
	}
	return append(dst, id.tag...)
}

// cursor is the next position in each shard. Its text form is the offsets, separated by commas. A shard whose offset is
// empty or missing has not been read yet, and starts at its oldest record.
type cursor []wire.Start

// extend appends the given start position until the cursor covers n shards.
func (c cursor) extend(n int, at wire.Start) cursor {
	for len(c) < n {
		c = append(c, at)
	}
	return c
}

// parseFrom parses the "from" query parameter into the positions that it lists and the position of all other shards.
func parseFrom(from string) (listed eventID, others wire.Start, err error) {
	switch from {
	case "latest":
		return listed, wire.Start{}, nil
	case "earliest":
		return listed, earliest, nil
	}
	listed, ok := parseEventID(from)
	if !ok {
		return eventID{}, earliest, invalid("position %.32q: must be earliest, latest, an offset or an event id", from)
	}
	return listed, earliest, nil
}
