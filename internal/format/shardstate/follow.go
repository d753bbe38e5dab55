package shardstate

import (
	"encoding/binary"
	"fmt"
	"math"
)

// NoCopy is the Followed.CopyCleaned of a shard that has not copied a page.
const NoCopy = math.MaxUint64

// Followed describes what the source of a standby has removed. CopyCleaned never increases and the other offsets never
// decrease, so updates may arrive late or twice.
type Followed struct {
	// Oldest is the source's first retained offset, and Trimmed is that of its newest trim.
	Oldest, Trimmed uint64
	// Point is the source's Compaction.Before. The source may lack tombstones below Purged.
	Point, Purged uint64
	// No copied value has a tombstone below CopyCleaned that is still to be copied. The copy may lack those below CopyPurged.
	CopyCleaned, CopyPurged uint64
	// Missed is the end of the records that the source removed before they were copied.
	Missed uint64
}

// Followed returns the stored offsets.
func (s *State) Followed() Followed {
	source, _ := s.Get(TableShard, KeySource)
	trim, _ := s.Get(TableShard, KeyTrim)
	f := Followed{Oldest: source.Version, Trimmed: trim.Version, Point: s.Compaction().Before, CopyCleaned: NoCopy, CopyPurged: s.PurgedBeforeRestore()}
	if len(source.Value) == 16 {
		f.Purged, f.Missed = binary.BigEndian.Uint64(source.Value), binary.BigEndian.Uint64(source.Value[8:])
	}
	if e, ok := s.Get(TableShard, KeyCopyCleaned); ok {
		f.CopyCleaned = e.Version
	}
	return f
}

// Join returns the offsets after the update u.
func (f Followed) Join(u Followed) Followed {
	return Followed{
		Oldest: max(f.Oldest, u.Oldest), Trimmed: max(f.Trimmed, u.Trimmed), Point: max(f.Point, u.Point), Purged: max(f.Purged, u.Purged),
		CopyCleaned: min(f.CopyCleaned, u.CopyCleaned), CopyPurged: max(f.CopyPurged, u.CopyPurged), Missed: max(f.Missed, u.Missed),
	}
}

// Command returns the command that joins f with the stored offsets. The headers belong to the trim at f.Trimmed.
func (f Followed) Command(trimHeaders []byte) Command {
	data, _ := binary.Append(nil, binary.BigEndian, f) // cannot fail, because all fields have a fixed size
	return Command{Machine: followMachine, Data: append(data, trimHeaders...)}
}

var followMachine = Register(MachineFollow, func(tx *Tx, data []byte) (any, error) {
	var f Followed
	n, err := binary.Decode(data, binary.BigEndian, &f)
	if err != nil {
		return nil, fmt.Errorf("%w: malformed offsets of a source", ErrCorrupt)
	}
	old := tx.Followed()
	if f = old.Join(f); f.Oldest != old.Oldest || f.Purged != old.Purged || f.Missed != old.Missed {
		tx.Put(TableShard, KeySource, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, f.Purged), f.Missed), f.Oldest)
	}
	if f.Trimmed != old.Trimmed {
		tx.Put(TableShard, KeyTrim, data[n:], f.Trimmed)
	}
	if c := tx.Compaction(); f.Point != old.Point {
		c.Before = f.Point
		tx.Apply(c.Change())
	}
	if f.CopyCleaned != old.CopyCleaned {
		tx.Put(TableShard, KeyCopyCleaned, nil, f.CopyCleaned)
	}
	if f.CopyPurged != old.CopyPurged {
		tx.Put(TableShard, KeyPurged, nil, f.CopyPurged)
	}
	return nil, nil
})
