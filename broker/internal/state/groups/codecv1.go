package groups

import (
	"math"
	"slices"
)

const redrivenFlagV1 = 4

// encodedV1 is a group in format version 1, which has all open records in one value. It is zero if the group does not
// exist.
type encodedV1 struct{ progress, deadLetters []byte }

func (g *group) encodeV1() encodedV1 {
	if !g.exists {
		return encodedV1{}
	}
	b := appendUvarints([]byte{formatV1}, g.next, g.skipped, uint64(g.open))
	var end uint64
	for rest := slices.Collect(g.entries(nil)); len(rest) > 0; {
		e, n := rest[0], 1
		for n < len(rest) && rest[n].offset == e.offset+uint64(n) && rest[n].delivery == e.delivery {
			n++
		}
		state := uint64(e.status) | bit(e.has(redriven))*redrivenFlagV1
		b = appendUvarints(b, e.offset-end, uint64(n), state, uint64(e.attempts), e.deadline, e.skipped, e.owner.member, e.owner.connection)
		end, rest = e.offset+uint64(n), rest[n:]
	}
	offsets := g.dead.legacy
	if len(g.dead.letters) > 0 {
		offsets = g.dead.offsets(0, maxDeadLetters)
	}
	var dead []byte
	end = 0
	for _, offset := range offsets {
		dead, end = appendUvarints(dead, offset-end), offset+1
	}
	return encodedV1{progress: appendReclaims(b, g.reclaims), deadLetters: dead}
}

// decodeV1 loads s into an empty group. Version 1 did not distinguish failures from deliveries, so its records start
// without failures.
func (g *group) decodeV1(s encodedV1) error {
	d := decoder{rest: s.progress[1:]}
	g.next, g.skipped = d.uint64(), d.uint64()
	for left, end := d.readAtMost(maxOpen), uint64(0); left > 0 && !d.failed; {
		first := end + d.readAtMost(g.next-end)
		n, state := d.readAtMost(min(left, g.next-first)), d.readAtMost(redrivenFlagV1|uint64(reserved))
		e := entry{delivery: delivery{
			status: status(state &^ redrivenFlagV1), attempts: d.uint32(), deadline: d.uint64(), skipped: d.uint64(), owner: owner{d.uint64(), d.uint64()},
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
	g.reclaims = d.reclaims()
	if err := d.end(); err != nil {
		return err
	}
	d.rest = s.deadLetters
	for end := uint64(0); len(d.rest) > 0 && len(g.dead.legacy) < maxDeadLetters; {
		offset := end + d.uint64()
		d.failed = d.failed || offset < end || offset == math.MaxUint64
		g.dead.legacy, end = append(g.dead.legacy, offset), offset+1
	}
	g.deadLetters = uint64(len(g.dead.legacy))
	return d.end()
}
