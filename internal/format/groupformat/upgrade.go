package groupformat

import (
	"math"

	"felix.dev/felix/internal/base/codec"
)

// PageSpan is the number of consecutive offsets in a page.
const PageSpan = 256

const (
	maxOpenV1              = 10_000
	statusReserved         = 3
	redrivenV1, redrivenV2 = 1 << 2, 1 << 4 // in a run's state
	orderingValues         = 13             // the header's values between the settings and the reclaims
)

// Upgraded is a group of version 1 in version 2.
type Upgraded struct {
	Header      *Header
	Pages       map[uint64][]byte // by first offset
	DeadLetters []uint64
}

// Upgrade converts the two values of a group in version 1, or returns nil if they are malformed. The shard count at the
// group's creation, which version 1 lacks, comes from a later header.
//
// The broker does not use Upgrade. It must also write version 1, so it decodes both versions into its state machine's
// types, which a restore cannot import.
func Upgrade(progress, deadLetters []byte, later *Header) *Upgraded {
	d := codec.Decoder{Rest: progress}
	version, next := d.Byte(), d.Uvarint()
	h := &Header{Cursor: next, Next: next, Skipped: d.Uvarint(), createdShards: later.createdShards}
	u := &Upgraded{Header: h, Pages: upgradeRuns(&d, h)}
	h.rest = append(make([]byte, orderingValues), d.Rest...)
	d.Rest = deadLetters
	for end := uint64(0); len(d.Rest) > 0; h.DeadLetters++ {
		offset := end + d.Uvarint()
		u.DeadLetters, end = append(u.DeadLetters, offset), offset+1
	}
	if version != V1 || d.Failed {
		return nil
	}
	return u
}

// upgradeRuns splits the open records into pages, and lowers h's cursor to the first record that is not redriven.
func upgradeRuns(d *codec.Decoder, h *Header) map[uint64][]byte {
	type page struct {
		end, open, reserved, due uint64
		runs                     []byte
	}
	pages := make(map[uint64]*page)
	for left, at := d.AtMost(maxOpenV1), uint64(0); left > 0 && !d.Failed; {
		at += d.AtMost(h.Next - at)
		end, state := at+d.AtMost(min(left, h.Next-at)), d.AtMost(redrivenV1|statusReserved)
		attempts, deadline, skipped, member, connection := d.Uvarint(), d.Uvarint(), d.Uvarint(), d.Uvarint(), d.Uvarint()
		status := state &^ redrivenV1
		if state != status {
			state = status | redrivenV2
		} else {
			h.Cursor = min(h.Cursor, at)
		}
		for left -= end - at; at < end; {
			first, n := at-at%PageSpan, min(end-at, PageSpan-at%PageSpan)
			if pages[first] == nil {
				pages[first] = &page{end: first, due: math.MaxUint64}
			}
			p := pages[first]
			p.runs = codec.AppendUvarints(p.runs, at-p.end, n, state, attempts, 0, 0, 0, deadline, skipped, member, connection)
			at += n
			p.end, p.open, p.due = at, p.open+n, min(p.due, deadline)
			if status == statusReserved {
				p.reserved += n
			}
		}
	}
	encoded := make(map[uint64][]byte)
	for first, p := range pages {
		encoded[first] = append(codec.AppendUvarints(nil, p.open, 0, 0, p.reserved, p.open, p.due+1), p.runs...)
	}
	return encoded
}
