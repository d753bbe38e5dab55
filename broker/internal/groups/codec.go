package groups

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
)

// formatVersion is the first byte of a stored group. See docs/internals/formats/consumer-group.md.
const formatVersion = 1

const redrivenFlag = 4

var errCorrupt = errors.New("groups: the stored state is corrupt")

// encode returns the stored form of g, or the zero value if the group does not exist.
func (g *group) encode() encodedGroup {
	if !g.exists {
		return encodedGroup{}
	}
	b := appendUvarints([]byte{formatVersion}, g.next, g.skipped, uint64(len(g.open)))
	var end uint64
	for rest := g.open; len(rest) > 0; {
		e, n := &rest[0], 1
		for n < len(rest) && rest[n].offset == e.offset+uint64(n) && rest[n].delivery == e.delivery {
			n++
		}
		flags := uint64(e.status)
		if e.redriven {
			flags |= redrivenFlag
		}
		b = appendUvarints(b, e.offset-end, uint64(n), flags, uint64(e.attempts), e.deadline, e.skipped, e.owner.member, e.owner.connection)
		end, rest = e.offset+uint64(n), rest[n:]
	}
	b = appendUvarints(b, uint64(len(g.reclaims)))
	for _, o := range g.reclaims {
		b = appendUvarints(b, o.member, o.connection)
	}
	var dead []byte
	end = 0
	for _, offset := range g.deadLetters {
		dead, end = appendUvarints(dead, offset-end), offset+1
	}
	return encodedGroup{progress: b, deadLetters: dead}
}

func appendUvarints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) readAtMost(limit uint64) uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 || v > limit {
		d.rest, d.failed = nil, true
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *decoder) uint64() uint64 { return d.readAtMost(math.MaxUint64) }

// decode replaces g with the stored group s. It reuses the memory of g.open.
func (g *group) decode(s encodedGroup) error {
	b := s.progress
	*g = group{exists: len(b) > 0, open: g.open[:0]}
	if !g.exists {
		return nil
	}
	if b[0] != formatVersion {
		return fmt.Errorf("groups: the stored state has version %d, but this release supports %d", b[0], formatVersion)
	}
	d := decoder{rest: b[1:]}
	g.next, g.skipped = d.uint64(), d.uint64()
	left, end := d.readAtMost(maxOpen), uint64(0)
	g.open = slices.Grow(g.open, int(left))
	for left > 0 && !d.failed {
		first := end + d.readAtMost(g.next-end)
		n, flags := d.readAtMost(min(left, g.next-first)), d.readAtMost(redrivenFlag|uint64(reserved))
		state := delivery{
			status: status(flags &^ redrivenFlag), redriven: flags&redrivenFlag != 0,
			attempts: uint32(d.readAtMost(math.MaxUint32)), deadline: d.uint64(), skipped: d.uint64(), owner: owner{d.uint64(), d.uint64()},
		}
		for i := range n {
			g.open = append(g.open, entry{first + i, state})
		}
		left, end = left-n, first+n
	}
	for range d.readAtMost(maxReclaims) {
		g.reclaims = append(g.reclaims, owner{d.uint64(), d.uint64()})
	}
	d.failed = d.failed || len(d.rest) > 0
	for d.rest, end = s.deadLetters, 0; len(d.rest) > 0 && len(g.deadLetters) < maxDeadLetters; {
		offset := end + d.uint64()
		d.failed = d.failed || offset < end || offset == math.MaxUint64
		g.deadLetters, end = append(g.deadLetters, offset), offset+1
	}
	if d.failed || len(d.rest) > 0 {
		return errCorrupt
	}
	return nil
}
