package groups

import (
	"math"
	"slices"

	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/format/groupformat"
)

const redrivenFlagV1 = 4

// encodedV1 is a group in format version 1, which has all open records in one value. It is zero if the group does not
// exist.
type encodedV1 struct{ progress, deadLetters []byte }

func (g *group) encodeV1() encodedV1 {
	if !g.exists {
		return encodedV1{}
	}
	b := codec.AppendUvarints([]byte{groupformat.V1}, g.next, g.skipped, uint64(g.open))
	var end uint64
	for rest := slices.Collect(g.entries(nil)); len(rest) > 0; {
		e, n := rest[0], 1
		for n < len(rest) && rest[n].offset == e.offset+uint64(n) && rest[n].delivery == e.delivery {
			n++
		}
		state := uint64(e.status) | bit(e.has(redriven))*redrivenFlagV1
		b = codec.AppendUvarints(b, e.offset-end, uint64(n), state, uint64(e.attempts), e.deadline, e.skipped, e.owner.member, e.owner.connection)
		end, rest = e.offset+uint64(n), rest[n:]
	}
	offsets := g.dead.legacy
	if len(g.dead.letters) > 0 {
		offsets = g.dead.offsets(0, maxDeadLetters)
	}
	var dead []byte
	end = 0
	for _, offset := range offsets {
		dead, end = codec.AppendUvarints(dead, offset-end), offset+1
	}
	return encodedV1{progress: appendReclaims(b, g.reclaims), deadLetters: dead}
}

// decodeV1 loads s into an empty group. Version 1 did not distinguish failures from deliveries, so its records start
// without failures.
func (g *group) decodeV1(s encodedV1) error {
	d := codec.Decoder{Rest: s.progress[1:]}
	g.next, g.skipped = d.Uvarint(), d.Uvarint()
	for left, end := d.AtMost(maxOpen), uint64(0); left > 0 && !d.Failed; {
		first := end + d.AtMost(g.next-end)
		n, state := d.AtMost(min(left, g.next-first)), d.AtMost(redrivenFlagV1|uint64(reserved))
		e := entry{delivery: delivery{
			status: status(state &^ redrivenFlagV1), attempts: d.Uvarint32(), deadline: d.Uvarint(), skipped: d.Uvarint(), owner: owner{d.Uvarint(), d.Uvarint()},
		}}
		if state&redrivenFlagV1 != 0 {
			e.flags = redriven
		}
		g.expire(&e)
		for e.offset = first; e.offset < first+n; e.offset++ {
			g.insert(e)
		}
		left, end = left-n, first+n
	}
	g.reclaims = readReclaims(&d)
	if err := d.End(errCorrupt); err != nil {
		return err
	}
	d.Rest = s.deadLetters
	for end := uint64(0); len(d.Rest) > 0 && len(g.dead.legacy) < maxDeadLetters; {
		offset := end + d.Uvarint()
		d.Failed = d.Failed || offset < end || offset == math.MaxUint64
		g.dead.legacy, end = append(g.dead.legacy, offset), offset+1
	}
	g.deadLetters = uint64(len(g.dead.legacy))
	return d.End(errCorrupt)
}
