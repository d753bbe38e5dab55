package statecopy

import (
	"context"
	"errors"
	"fmt"
	"math"

	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/format/shardstate"
)

// Shard is the part of a stream.Shard that a copy needs.
type Shard interface {
	ReadState(ctx context.Context) (shardstate.View, error)
	Execute(ctx context.Context, c shardstate.Command) (any, error)
	Oldest() uint64
	InGap(offset uint64) bool
}

// ErrConflict reports that the roles or logs of the two shards do not permit a copy.
var ErrConflict = errors.New("cannot copy the shard's state")

// Read returns the page that a standby's cursor requests, or nil if there is nothing to copy. The caller passes the
// stream's current turn, and whether the catalog lists the stream as a standby.
func Read(ctx context.Context, shard Shard, self Source, standby bool, request []byte) ([]byte, error) {
	d := codec.Decoder{Rest: request}
	c := readCursor(&d)
	if err := d.End(ErrMalformed); err != nil {
		return nil, err
	}
	view, err := shard.ReadState(ctx)
	if err != nil {
		return nil, err
	}
	tag := view.Sum() | 1
	switch role := view.Role(); {
	case !c.all && (standby || role.Standby): // positions must not replace the final copy
		return nil, nil
	case c.end > view.Next || shard.InGap(c.end) || c.all && c.end != view.Next:
		return nil, fmt.Errorf("%w: the standby's log ends at offset %d, which does not match the source's log up to %d", ErrConflict, c.end, view.Next)
	case !c.all:
	case !role.Standby || !isComplete(view) || isSettled(view.State):
		return nil, fmt.Errorf("%w: the source is not demoted", ErrConflict)
	case !standby:
		return nil, errors.New("this broker has not learned of the stream's demotion yet")
	default:
		tag = role.Epoch + 1
		self.Turn--
	}
	switch {
	case c.tag == tag && c.from == "":
		return nil, nil
	case c.tag == tag:
	case c.all || c.from == "":
		c.tag, c.from = tag, ""
	default:
		c.tag = 0
	}
	p := readPage(view.State, c)
	p.source = self
	return p.encode(), nil
}

func readPage(s *shardstate.State, c cursor) *page {
	p, size := &page{cursor: c}, 0
	for e := range copiedEntries(s, c.from, c.all) {
		if size >= shardstate.PageBytes {
			p.to = pathOf(e)
			break
		}
		e = forStandby(e, math.MaxUint64, c.all)
		p.entries, size = append(p.entries, e), size+len(e.Key)+len(e.Value)+changeOverhead
	}
	return p
}

// changeOverhead is the most that the encoding of a change adds to its key and value.
const changeOverhead = 16
