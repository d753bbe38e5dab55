package stream

import (
	"context"
	"fmt"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/format/shardstate"
)

// Limits of an atomic commit. A commit that exceeds one is rejected, and nothing is written.
const (
	MaxCommitChanges    = 1024
	MaxCommitConditions = 1024
	MaxStateKeyBytes    = 1 << 10
	MaxStateValueBytes  = 1 << 20
	// MaxCommitBytes limits the total size of the event, keys and values of one commit.
	MaxCommitBytes = 8 << 20
	// MaxStateBytes limits a shard's state map. All replicas must use the same limit, so it is part of the stored
	// format.
	MaxStateBytes = 256 << 20
)

// maxUndoBytes limits the size of the previous values that a commit saves in its record for point-in-time restores. If
// they are larger, the commit succeeds but saves none of them.
const maxUndoBytes = 4 << 20

// StateChange sets or deletes a key of a shard's state map.
type StateChange struct {
	Key    string
	Value  []byte
	Delete bool
}

// StateCondition requires a key of a shard's state map to have Version, or not to exist if Absent is set.
type StateCondition struct {
	Key     string
	Version uint64
	Absent  bool
}

// StateConflictError rejects a commit whose condition on Key did not hold. Nothing was written.
type StateConflictError struct {
	Key string
	// Version is the key's current version, or nil if the key is absent.
	Version *uint64
}

func (e *StateConflictError) Error() string {
	return fmt.Sprintf("stream: the condition on state key %q does not hold", e.Key)
}

// Commit is an event together with changes to the shard's state map.
type Commit struct {
	Event   []byte
	Changes []StateChange
	// Expected, if set, is the only offset at which the event may be appended.
	Expected *uint64
	// Conditions must all hold before the changes are applied. The caller must have checked that every replica supports
	// them.
	Conditions []StateCondition
	// Key, Headers and Publisher are stored with the event. A nil Key means that the event has no key.
	Key       []byte
	Headers   wire.Headers
	Publisher string
	// Shards is the number of shards that the stream had when the commit was routed. See FenceCommits.
	Shards uint32
	Epoch  uint32 // see Publish.Epoch
}

// Commit atomically appends an event and applies its changes in order. It returns the event's offset. If c.Expected is
// set and is not the shard's next offset, Commit writes nothing and returns an *OffsetMismatchError. Otherwise it
// returns a *StateConflictError for the first condition that does not hold.
func (s *Shard) Commit(ctx context.Context, c Commit) (uint64, error) {
	if len(c.Changes) > MaxCommitChanges {
		return 0, limitExceeded("a commit is limited to %d changes, got %d", MaxCommitChanges, len(c.Changes))
	}
	if len(c.Conditions) > MaxCommitConditions {
		return 0, limitExceeded("a commit is limited to %d conditions, got %d", MaxCommitConditions, len(c.Conditions))
	}
	records := withOrigin(wire.RecordsOf(c.Event), wire.Attributes{Key: c.Key, Headers: c.Headers}, c.Publisher)
	machine, w := commitMachine, conditionalWrite{expected: c.Expected, records: records, epoch: c.Epoch}
	if len(c.Conditions) > 0 {
		conditions, err := encodeConditions(c.Conditions)
		if err != nil {
			return 0, err
		}
		machine, w.payload = commitIfMachine, codec.AppendField(nil, conditions)
	}
	size := len(c.Event)
	for _, change := range c.Changes {
		switch {
		case len(change.Key) > MaxStateKeyBytes:
			return 0, stateKeyError(change.Key)
		case len(change.Value) > MaxStateValueBytes:
			return 0, limitExceeded("a state value is limited to %d bytes, got %d", MaxStateValueBytes, len(change.Value))
		}
		size += len(change.Key) + len(change.Value)
		w.payload = shardstate.AppendChanges(w.payload, shardstate.Change{Key: change.Key, Entry: shardstate.Entry{Value: change.Value}, Deleted: change.Delete})
	}
	if size > MaxCommitBytes {
		return 0, limitExceeded("the event and changes of a commit are limited to %d bytes, got %d", MaxCommitBytes, size)
	}
	if len(c.Changes) > 0 || len(c.Conditions) > 0 {
		if err := s.fence.enter(c.Shards); err != nil {
			return 0, err
		}
		defer s.fence.leave()
	}
	return s.writeIf(ctx, machine, w)
}

func stateKeyError(key string) error {
	return limitExceeded("a state key is limited to %d bytes, got %d", MaxStateKeyBytes, len(key))
}

// encodeConditions encodes each condition as the change that would have produced the required entry.
func encodeConditions(conditions []StateCondition) (b []byte, _ error) {
	for _, c := range conditions {
		if len(c.Key) > MaxStateKeyBytes {
			return nil, stateKeyError(c.Key)
		}
		b = shardstate.AppendChanges(b, shardstate.Change{Key: c.Key, Entry: shardstate.Entry{Version: c.Version}, Deleted: c.Absent})
	}
	return b, nil
}

var commitMachine = registerConditional(shardstate.MachineCommit, func(tx *shardstate.Tx, w conditionalWrite) (any, error) {
	return applyCommit(tx, w, nil)
}).WithGrowth(func(s *shardstate.State, command []byte) int64 {
	return commitGrowth(s, payloadOf(command))
})

// commitIfMachine runs a commit whose payload starts with a field of conditions.
var commitIfMachine = registerConditional(shardstate.MachineCommitIf, func(tx *shardstate.Tx, w conditionalWrite) (any, error) {
	encoded, changes, ok := codec.CutField(w.payload)
	conditions, err := shardstate.ParseChanges(encoded)
	if !ok || err != nil {
		return nil, invalidRequest("", "malformed commit conditions")
	}
	w.payload = changes
	return applyCommit(tx, w, conditions)
}).WithGrowth(func(s *shardstate.State, command []byte) int64 {
	_, changes, _ := codec.CutField(payloadOf(command))
	return commitGrowth(s, changes)
})

func applyCommit(tx *shardstate.Tx, w conditionalWrite, conditions []shardstate.Change) (any, error) {
	changes, err := shardstate.ParseChanges(w.payload)
	if err != nil || w.records.Count != 1 {
		return nil, invalidRequest("", "malformed commit")
	}
	if err := w.checkOffset(tx); err != nil {
		return nil, err
	}
	for _, c := range conditions {
		switch e, exists := tx.Get(shardstate.TableCommits, c.Key); {
		case exists && (c.Deleted || e.Version != c.Version):
			return nil, &StateConflictError{Key: c.Key, Version: new(e.Version)}
		case !exists && !c.Deleted:
			return nil, &StateConflictError{Key: c.Key}
		}
	}
	for _, c := range changes {
		c.Table, c.Version = shardstate.TableCommits, tx.Next()
		tx.Apply(c)
	}
	if tx.Bytes(shardstate.TableCommits) > MaxStateBytes {
		return nil, limitExceeded("the state map of a shard is limited to %d bytes; nothing was written; delete keys first", MaxStateBytes)
	}
	tx.Put(shardstate.TableShard, shardstate.KeyCommit, nil, tx.Next())
	attributes := w.records.Meta.Reader(0)
	a := attributes.Next()
	a.Private = tx.Undo(maxUndoBytes)
	w.records.Meta = wire.Metadata(nil).Append(1, a)
	return tx.SetRecords(w.records), nil
}

func commitGrowth(s *shardstate.State, encoded []byte) int64 {
	changes, _ := shardstate.ParseChanges(encoded) // the machine rejects a malformed commit
	for i := range changes {
		changes[i].Table = shardstate.TableCommits
	}
	return s.ChangesGrowth(changes)
}

// StateValue is the result of StateGet.
type StateValue struct {
	// Value is nil if the key is absent. It must not be modified.
	Value []byte
	// Version is the offset of the commit that wrote the value, and AsOf the offset of the newest commit.
	Version, AsOf *uint64
}

// StateGet is a linearizable read of the shard's state map.
func (s *Shard) StateGet(ctx context.Context, key string) (v StateValue, _ error) {
	if !s.hasHistory() {
		return v, noHistoryError()
	}
	view, err := s.ReadState(ctx)
	if err != nil {
		return v, err
	}
	if view.Role().Standby { // the values are copied only for a planned promotion
		return v, StandbyError()
	}
	if e, ok := view.Get(shardstate.TableCommits, key); ok {
		v.Value, v.Version = e.Value, &e.Version
	}
	if e, ok := view.Get(shardstate.TableShard, shardstate.KeyCommit); ok {
		v.AsOf = &e.Version
	}
	return v, nil
}
