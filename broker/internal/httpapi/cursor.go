package httpapi

import (
	"strconv"
	"strings"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/wire"
)

var earliest = wire.Start{Kind: wire.StartEarliest}

// cursor is the next position in each shard. Its text form is the event id: the offsets, separated by commas. A shard
// whose offset is empty or missing has not been read yet, and starts at its oldest record.
type cursor []wire.Start

func parseCursor(id string) (c cursor, ok bool) {
	for field := range strings.SplitSeq(id, ",") {
		switch offset, err := strconv.ParseUint(field, 10, 64); {
		case len(c) == catalog.MaxShards:
			return nil, false
		case field == "":
			c = append(c, earliest)
		case err != nil:
			return nil, false
		default:
			c = append(c, wire.StartAt(offset))
		}
	}
	return c, true
}

func (c cursor) append(dst []byte) []byte {
	for i, at := range c {
		if i > 0 {
			dst = append(dst, ',')
		}
		if at.Kind == wire.StartOffset {
			dst = strconv.AppendUint(dst, at.Offset, 10)
		}
	}
	return dst
}

// extend appends the given start position until the cursor covers n shards.
func (c cursor) extend(n int, at wire.Start) cursor {
	for len(c) < n {
		c = append(c, at)
	}
	return c
}

// parseFrom parses the "from" query parameter into the positions that it lists and the position of all other shards.
func parseFrom(from string) (listed cursor, others wire.Start, err error) {
	switch from {
	case "latest":
		return nil, wire.Start{}, nil
	case "earliest":
		return nil, earliest, nil
	}
	listed, ok := parseCursor(from)
	if !ok {
		return nil, earliest, invalid("position %.32q: must be earliest, latest, an offset or an event id", from)
	}
	return listed, earliest, nil
}
