package shardstate

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// maxDecisions limits Compaction.Pending. It is part of the stored format.
const maxDecisions = 8

// Compaction specifies which records key compaction may remove from a shard. Its offsets never decrease.
type Compaction struct {
	// Before is the offset below which a keyed record supersedes the earlier records with its key.
	Before uint64
	// TombstonesBefore is the offset below which tombstones may be removed. It never exceeds Before.
	TombstonesBefore uint64
	// Pending lists values of Before above TombstonesBefore that a leader has finished cleaning, oldest first.
	Pending []Decision
}

// Decision is a value of Compaction.Before, and the Unix microseconds at which its tombstones' lifetime began.
type Decision struct {
	Before uint64
	Micros int64
}

// Compaction returns the shard's compaction offsets. They are 0 if the shard was never compacted.
func (s *State) Compaction() Compaction {
	e, _ := s.Get(TableShard, KeyCompaction)
	c := Compaction{Before: e.Version}
	if len(e.Value) < 8 {
		return c
	}
	c.TombstonesBefore = min(binary.BigEndian.Uint64(e.Value), c.Before)
	for b := e.Value[8:]; len(b) >= 16 && len(c.Pending) < maxDecisions; b = b[16:] {
		c.Pending = append(c.Pending, Decision{min(binary.BigEndian.Uint64(b), c.Before), int64(binary.BigEndian.Uint64(b[8:]))})
	}
	return c
}

// Change returns the change that stores c.
func (c Compaction) Change() Change {
	value := binary.BigEndian.AppendUint64(nil, c.TombstonesBefore)
	for _, d := range c.Pending {
		value = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(value, d.Before), uint64(d.Micros))
	}
	return Change{Table: TableShard, Key: KeyCompaction, Entry: Entry{Value: value, Version: c.Before}}
}

// IsCompaction reports whether c changes the shard's compaction offsets.
func (c Change) IsCompaction() bool {
	return c.Table == TableShard && (c.Key == KeyCompaction || c.Key == KeyPurged)
}

// PurgedBeforeRestore returns the offset of KeyPurged, or 0. No replica has a value whose tombstone lay below it.
func (s *State) PurgedBeforeRestore() uint64 {
	e, _ := s.Get(TableShard, KeyPurged)
	return e.Version
}

// CompactCommand returns the command that raises the compaction offsets. A lower offset than the stored one is ignored.
// It starts the lifetime of the tombstones below cleaned, whose values the leader has removed.
func CompactCommand(before, tombstonesBefore, cleaned uint64) Command {
	u64 := binary.BigEndian.AppendUint64
	return Command{Machine: compactMachine, Data: u64(u64(u64(nil, before), tombstonesBefore), cleaned)}
}

// Cleaned is another name of AgingBefore, which programs can reach through stream.Shard.
func (c Compaction) Cleaned() uint64 { return c.AgingBefore() }

// AgingBefore returns the offset below which the lifetime of tombstones has begun.
func (c Compaction) AgingBefore() uint64 {
	if len(c.Pending) == 0 {
		return c.TombstonesBefore
	}
	return c.Pending[len(c.Pending)-1].Before
}

// DueBefore returns the offset below which the lifetime of tombstones has ended, or began before the Unix microseconds.
func (c Compaction) DueBefore(micros int64) uint64 {
	due := c.TombstonesBefore
	for _, d := range c.Pending {
		if d.Micros < micros {
			due = max(due, d.Before)
		}
	}
	return due
}

var compactMachine = Register(MachineCompact, func(tx *Tx, data []byte) (any, error) {
	if len(data) != 24 {
		return nil, fmt.Errorf("%w: a compaction command has %d bytes, want 24", ErrCorrupt, len(data))
	}
	c := tx.Compaction()
	before := max(c.Before, binary.BigEndian.Uint64(data))
	tombstones := max(c.TombstonesBefore, min(binary.BigEndian.Uint64(data[8:]), c.Before))
	cleaned := min(binary.BigEndian.Uint64(data[16:]), c.Before)
	begins := cleaned > max(c.AgingBefore(), tombstones)
	if before == c.Before && tombstones == c.TombstonesBefore && !begins {
		return nil, nil
	}
	pending := slices.DeleteFunc(c.Pending, func(d Decision) bool { return d.Before <= tombstones })
	if begins {
		pending = appendDecision(pending, Decision{cleaned, tx.TimeMicros()})
	}
	tx.Put(TableShard, KeyCompaction, Compaction{before, tombstones, pending}.Change().Value, before)
	return nil, nil
})

// appendDecision appends d. If the list is full, it forgets the decision whose neighbours are closest in time, which only
// delays the removal of tombstones. It retains the oldest, so that frequent decisions cannot delay that indefinitely.
func appendDecision(pending []Decision, d Decision) []Decision {
	if len(pending) > 0 {
		d.Micros = max(d.Micros, pending[len(pending)-1].Micros)
	}
	if pending = append(pending, d); len(pending) <= maxDecisions {
		return pending
	}
	around := func(i int) int64 { return pending[i+1].Micros - pending[i-1].Micros }
	closest := 1
	for i := 2; i < len(pending)-1; i++ {
		if around(i) < around(closest) {
			closest = i
		}
	}
	return slices.Delete(pending, closest, closest+1)
}
