package shardstate

import (
	"encoding/binary"
	"errors"
	"fmt"

	"felix.dev/felix/internal/base/codec"
)

const (
	flagDeleted = 0x80
	// PageBytes is the target size of a page of entries. State.Page ends a page with the entry that reaches this size.
	PageBytes = 1 << 20
	// MaxPageBytes is the largest possible page. A snapshot with a larger block is rejected as corrupt.
	MaxPageBytes = PageBytes + MaxKeyBytes + MaxValueBytes + 32
)

// ErrCorrupt reports state that cannot be decoded.
var ErrCorrupt = errors.New("shard state is corrupt")

// AppendChanges appends the encoding of changes to b.
func AppendChanges(b []byte, changes ...Change) []byte {
	for i := range changes {
		c := &changes[i]
		head := byte(c.Table)
		if c.Deleted {
			head |= flagDeleted
		}
		b = append(binary.AppendUvarint(append(b, head), uint64(len(c.Key))), c.Key...)
		if !c.Deleted {
			b = binary.BigEndian.AppendUint64(codec.AppendField(b, c.Value), c.Version)
		}
	}
	return b
}

// ParseChanges decodes changes. Their values alias b.
func ParseChanges(b []byte) ([]Change, error) {
	var changes []Change
	for len(b) > 0 {
		c := Change{Table: Table(b[0] &^ flagDeleted), Deleted: b[0]&flagDeleted != 0}
		key, rest, ok := codec.CutField(b[1:])
		if ok && !c.Deleted {
			c.Value, rest, ok = codec.CutField(rest)
			if ok = ok && len(rest) >= 8; ok {
				c.Version, rest = binary.BigEndian.Uint64(rest), rest[8:]
			}
		}
		if !ok || c.Table >= Tables {
			return nil, fmt.Errorf("%w: change %d is invalid", ErrCorrupt, len(changes))
		}
		c.Key = string(key)
		changes, b = append(changes, c), rest
	}
	return changes, nil
}

// Page appends entries to b as encoded changes, in table and key order. An empty cursor selects
// the first page. It returns the cursor of the next page, which is empty after the last one.
func (s *State) Page(b []byte, cursor string) (page []byte, next string) {
	t, first, start := Table(0), "", len(b)
	if cursor != "" {
		t, first = Table(cursor[0]), cursor[1:]
	}
	for ; t < Tables; t, first = t+1, "" {
		for key, e := range s.From(t, first) {
			if len(b)-start >= PageBytes {
				return b, string([]byte{byte(t)}) + key
			}
			b = AppendChanges(b, Change{Table: t, Key: key, Entry: e})
		}
	}
	return b, ""
}

// LoadPage applies encoded changes. After an error nothing has changed.
func (b *Batch) LoadPage(page []byte) error {
	changes, err := ParseChanges(page)
	for _, c := range changes {
		b.Load(c)
	}
	return err
}

// The load machine applies encoded changes. A restore uses it.
var _ = Register(MachineLoad, func(tx *Tx, data []byte) (any, error) {
	changes, err := ParseChanges(data)
	for _, c := range changes {
		tx.Apply(c)
	}
	return nil, err
}).WithGrowth(func(s *State, data []byte) int64 {
	changes, _ := ParseChanges(data) // the machine rejects malformed changes
	return s.ChangesGrowth(changes)
})
