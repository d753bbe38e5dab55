package shardstate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"felix.dev/felix/broker/wire"
)

// Tx is the transaction of one command. Reads see all earlier commands and the transaction's own
// changes. A table must not be changed while it is being iterated.
type Tx struct {
	*State

	batch     *Batch
	in        Input
	replaced  []*hashedEntry // the previous entry for each change; nil if there was none
	records   wire.Records
	isControl bool
}

// TimeMicros returns the leader's time for the command, in Unix microseconds. It can decrease between commands.
func (tx *Tx) TimeMicros() int64 { return tx.in.TimeMicros }

// Next returns the offset of the next appended record. It requires Command.Appends.
func (tx *Tx) Next() uint64 { return tx.in.Next + uint64(tx.records.Count) }

// Put sets a key and returns the entry that it replaced, whose value is nil if there was none. It copies value.
func (tx *Tx) Put(t Table, key string, value []byte, version uint64) (replaced Entry) {
	e := newHashedEntry(t, key, Entry{value, version})
	old := tx.batch.set(t, key, e)
	tx.replaced = append(tx.replaced, old)
	tx.batch.changes = append(tx.batch.changes, Change{Table: t, Key: key, Entry: e.Entry})
	if old != nil {
		replaced = old.Entry
	}
	return replaced
}

// Delete removes a key and reports whether it existed.
func (tx *Tx) Delete(t Table, key string) bool {
	old := tx.batch.set(t, key, nil)
	if old != nil {
		tx.replaced = append(tx.replaced, old)
		tx.batch.changes = append(tx.batch.changes, Change{Table: t, Key: key, Deleted: true})
	}
	return old != nil
}

// Apply performs a change by calling Put or Delete.
func (tx *Tx) Apply(c Change) {
	if c.Deleted {
		tx.Delete(c.Table, c.Key)
	} else {
		tx.Put(c.Table, c.Key, c.Value, c.Version)
	}
}

// Undo returns encoded changes that revert the transaction so far, or nil if their size in bytes exceeds the limit.
func (tx *Tx) Undo(limit int) (undo []byte) {
	for i, c := range slices.Backward(tx.batch.changes[len(tx.batch.changes)-len(tx.replaced):]) {
		if c.Deleted = tx.replaced[i] == nil; !c.Deleted {
			c.Entry = tx.replaced[i].Entry
		}
		if undo = AppendChanges(undo, c); len(undo) > limit {
			return nil
		}
	}
	return undo
}

// SetRecords sets the records that the command appends, with their metadata, and returns the first offset. The records
// may alias the command's data. It requires Command.Appends and cannot be combined with Append.
func (tx *Tx) SetRecords(r wire.Records) (offset uint64) {
	tx.records = r
	return tx.in.Next
}

// Append adds a copy of payload to the shard's log and returns its offset. It requires Command.Appends.
func (tx *Tx) Append(payload []byte) (offset uint64) {
	offset = tx.Next()
	all := tx.batch.records
	first := len(all) - len(tx.records.Bytes)
	all = append(binary.BigEndian.AppendUint32(slices.Grow(all, 4+len(payload)), uint32(len(payload))), payload...)
	tx.batch.records, tx.records.Bytes = all, slices.Clip(all[first:])
	tx.records.Count++
	return offset
}

// AppendControl appends a control record, which uses one offset but carries no event. It requires Command.Appends and
// cannot be combined with Append or SetRecords.
func (tx *Tx) AppendControl() {
	tx.isControl = true
	first := tx.in.Next
	if tx.in.StartsGeneration {
		first--
	}
	tx.Put(TableShard, KeyControlRun, binary.BigEndian.AppendUint64(nil, tx.RewindControl(first)), tx.in.Next+1)
}

// RewindControl returns the first offset of the consecutive control records that KeyControlRun describes, if they end
// just before the given offset. Otherwise it returns the given offset.
func (s *State) RewindControl(next uint64) uint64 {
	if e, _ := s.Get(TableShard, KeyControlRun); e.Version == next && len(e.Value) == 8 {
		return binary.BigEndian.Uint64(e.Value)
	}
	return next
}

func (tx *Tx) validate(c Command, changes []Change) error {
	switch events := tx.records.Count > 0; {
	case !c.Appends && (events || tx.isControl), events && tx.isControl:
		return errors.New("shardstate: the command is not permitted to append these records")
	case events && tx.in.Full:
		return ErrLogFull
	case tx.records.Size() > wire.MaxRecordsWithMetadata:
		return fmt.Errorf("%w: the records of one command are limited to %d bytes", ErrLimit, wire.MaxRecordsWithMetadata)
	case tx.Size() > MaxBytes:
		return fmt.Errorf("%w: a shard stores at most %d bytes of state", ErrLimit, int64(MaxBytes))
	}
	for i := range changes {
		if len(changes[i].Key) > MaxKeyBytes || len(changes[i].Value) > MaxValueBytes {
			return fmt.Errorf("%w: keys are limited to %d bytes and values to %d", ErrLimit, MaxKeyBytes, MaxValueBytes)
		}
	}
	return nil
}

// End returns the offset after the shard's last record. Unlike Next, it excludes a pending generation-start record.
func (tx *Tx) End() uint64 {
	if tx.in.StartsGeneration {
		return tx.Next() - 1
	}
	return tx.Next()
}
