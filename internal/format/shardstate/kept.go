package shardstate

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
)

// MaxKeptRanges limits Kept.Ranges, and so the stored value to 241 KiB. It is part of the stored format.
const MaxKeptRanges = 8192

// Kept lists the tombstones that outlive Compaction.TombstonesBefore, because they delete values in other shards.
// No tombstone below Checked becomes needed later, so an outdated Kept never permits a wrong removal there.
type Kept struct {
	// Checked is the offset below which the other shards have been searched for the keys of tombstones.
	Checked uint64
	// Releases counts the changes that removed tombstones from Ranges.
	Releases uint64
	// Ranges are ascending, disjoint and below Checked.
	Ranges []KeptRange
}

// KeptRange keeps every tombstone in the offsets [From, To).
type KeptRange struct {
	From, To uint64
	// UnneededMicros is the Unix time at which the deleted values were found to be gone, or 0 while they exist.
	UnneededMicros int64
}

// Kept returns the shard's kept tombstones.
func (s *State) Kept() Kept {
	e, ok := s.Get(TableShard, KeyKept)
	if !ok {
		return Kept{}
	}
	k, _ := ParseKept(e.Value) // keepMachine has validated it
	return k
}

// Contains reports whether a tombstone at offset is kept.
func (k Kept) Contains(offset uint64) bool {
	i := sort.Search(len(k.Ranges), func(i int) bool { return k.Ranges[i].To > offset })
	return i < len(k.Ranges) && k.Ranges[i].From <= offset
}

// Equal reports whether k and other have the same fields.
func (k Kept) Equal(other Kept) bool {
	return k.Checked == other.Checked && k.Releases == other.Releases && slices.Equal(k.Ranges, other.Ranges)
}

// Below returns the part of k that concerns the offsets below end.
func (k Kept) Below(end uint64) Kept {
	part := Kept{Checked: min(k.Checked, end), Releases: k.Releases}
	for _, r := range k.Ranges {
		if r.To = min(r.To, end); r.From < r.To {
			part.Ranges = append(part.Ranges, r)
		}
	}
	return part
}

// Encode returns the stored form of k, which is empty if nothing was checked.
func (k Kept) Encode() []byte {
	if k.Checked == 0 {
		return nil
	}
	put := binary.AppendUvarint
	b, end := put(put(nil, k.Checked), k.Releases), uint64(0)
	for _, r := range k.Ranges {
		b, end = put(put(put(b, r.From-end), r.To-r.From), uint64(r.UnneededMicros)), r.To
	}
	return b
}

var errMalformedKept = fmt.Errorf("%w: malformed list of kept tombstones", ErrCorrupt)

// ParseKept is the inverse of Kept.Encode.
func ParseKept(data []byte) (Kept, error) {
	rest := data
	next := func() uint64 { // a malformed number is 0, which fails the checks below
		v, n := binary.Uvarint(rest)
		rest = rest[max(n, 0):]
		return v
	}
	k := Kept{Checked: next(), Releases: next()}
	for end := uint64(0); len(rest) > 0; {
		from := end + next()
		r := KeptRange{from, from + next(), int64(next())}
		if r.From < end || r.To <= r.From || r.To > k.Checked || len(k.Ranges) == MaxKeptRanges {
			return Kept{}, errMalformedKept
		}
		k.Ranges, end = append(k.Ranges, r), r.To
	}
	if !bytes.Equal(k.Encode(), data) {
		return Kept{}, errMalformedKept
	}
	return k, nil
}

// Command returns the command that stores k, unless the shard has a higher Checked. It requires format version 9.
func (k Kept) Command() Command { return Command{Machine: keepMachine, Data: k.Encode()} }

var keepMachine = Register(MachineKeep, func(tx *Tx, data []byte) (any, error) {
	k, err := ParseKept(data)
	if old, _ := tx.Get(TableShard, KeyKept); err == nil && k.Checked >= max(old.Version, 1) {
		tx.Put(TableShard, KeyKept, k.Encode(), k.Checked)
	}
	return nil, err
})
