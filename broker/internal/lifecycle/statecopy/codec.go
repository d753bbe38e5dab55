package statecopy

import (
	"errors"

	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/format/shardstate"
)

const formatVersion = 1

// ErrMalformed reports a cursor, page or command that cannot be decoded.
var ErrMalformed = errors.New("the cursor or page of a state copy is malformed")

// A path orders the entries of all tables. It is the table's number followed by the key.
func pathOf(c shardstate.Change) string { return string([]byte{byte(c.Table)}) + c.Key }

// cursor is a standby's request for a page. The standby stores its next cursor in shardstate.KeyCopy.
type cursor struct {
	roleEpoch uint64 // the standby's role epoch
	sequence  uint64 // counts the standby's copy commands
	end       uint64 // the end of the standby's log
	all       bool   // copy all state instead of group positions
	tag       uint64 // identifies the source's state in all pages so far; 0 if no one state does
	from      string // the first path; empty between copies
}

func (c cursor) encode() []byte {
	var all uint64
	if c.all {
		all = 1
	}
	return codec.AppendField(codec.AppendUvarints([]byte{formatVersion}, c.roleEpoch, c.sequence, c.end, all, c.tag), []byte(c.from))
}

func readCursor(d *codec.Decoder) cursor {
	if d.Byte() != formatVersion {
		d.Fail()
	}
	return cursor{roleEpoch: d.Uvarint(), sequence: d.Uvarint(), end: d.Uvarint(), all: d.Bool(), tag: d.Uvarint(), from: readPath(d)}
}

func readPath(d *codec.Decoder) string { return string(d.Bytes(d.AtMost(1 + shardstate.MaxKeyBytes))) }

// storedCursor returns the zero cursor if the shard has stored no page since it became a standby.
func storedCursor(s *shardstate.State) cursor {
	e, _ := s.Get(shardstate.TableShard, shardstate.KeyCopy)
	return readCursor(&codec.Decoder{Rest: e.Value})
}

// Source identifies the stream that a page is from.
type Source struct {
	Incarnation string
	Shard       uint32
	// Turn is the turn in which the stream was last writable.
	Turn uint64
}

// page has all entries of a range of paths, in order.
type page struct {
	cursor
	source  Source
	to      string // the path after the range; empty on the last page
	entries []shardstate.Change
}

func (p *page) encode() []byte {
	b := codec.AppendField(p.cursor.encode(), []byte(p.source.Incarnation))
	b = codec.AppendField(codec.AppendUvarints(b, uint64(p.source.Shard), p.source.Turn), []byte(p.to))
	return shardstate.AppendChanges(b, p.entries...)
}

func (p *page) covers(path string) bool { return p.from <= path && (p.to == "" || path < p.to) }

func parsePage(b []byte) (*page, error) {
	d := codec.Decoder{Rest: b}
	p := &page{cursor: readCursor(&d), source: Source{string(d.Field()), d.Uvarint32(), d.Uvarint()}, to: readPath(&d)}
	var err error
	if p.entries, err = shardstate.ParseChanges(d.Rest); err != nil || d.Failed || !p.covers(p.from) {
		return nil, ErrMalformed
	}
	previous := ""
	for _, c := range p.entries {
		path := pathOf(c)
		if c.Deleted || path <= previous || !p.covers(path) || !isCopied(c, p.all) ||
			len(c.Key) > shardstate.MaxKeyBytes || len(c.Value) > shardstate.MaxValueBytes {
			return nil, ErrMalformed
		}
		previous = path
	}
	return p, nil
}
