package client

import (
	"context"
	"fmt"
	"slices"

	"felix.dev/felix/broker/wire"
)

// OffsetMismatchError reports that the shard's next offset differs from the offset that a conditional write expected.
// Nothing was written.
type OffsetMismatchError struct {
	// Next is the shard's next offset. It also counts uncommitted records and offsets that hold no record.
	Next uint64
}

func (e *OffsetMismatchError) Error() string {
	return fmt.Sprintf("felix: the shard's next offset is %d, not the expected offset; nothing was written", e.Next)
}

// StateChange sets a key of a shard's state to Value, or deletes the key if Delete is set.
type StateChange struct {
	Key    string
	Value  []byte
	Delete bool
}

// StateCondition requires a key of a shard's state to have Version, or not to exist if Absent is set.
// [StateValue.Unchanged] builds one from a read.
type StateCondition struct {
	Key     string
	Version uint64
	Absent  bool
}

// StateConflictError reports that a condition of a commit did not hold. Nothing was written.
type StateConflictError struct {
	Key string
	// Exists reports whether the key exists. If so, Version is its current version.
	Exists  bool
	Version uint64
}

func (e *StateConflictError) Error() string {
	if e.Exists {
		return fmt.Sprintf("felix: condition failed: state key %q has version %d; nothing was written", e.Key, e.Version)
	}
	return fmt.Sprintf("felix: condition failed: state key %q does not exist; nothing was written", e.Key)
}

// Commit is an event together with changes to its shard's state.
type Commit struct {
	// EntityKey selects the shard like a routing key. All entities of a shard share one state map.
	EntityKey []byte
	Event     []byte
	// Changes are applied in order.
	Changes []StateChange
	// ExpectedOffset, if set, makes the commit fail unless the event would be stored at this offset.
	ExpectedOffset *uint64
	// Conditions must all hold, or the commit fails. They may name keys that the commit does not change.
	Conditions []StateCondition
	// Key is stored with the event, and does not affect routing. If it is nil, EntityKey is stored.
	Key []byte
	// Headers are stored with the event, within the limits of Message.Headers.
	Headers []Header
}

// Commit atomically appends an event and applies its changes, and returns the event's offset. It returns an
// *OffsetMismatchError if ExpectedOffset does not match, and a *StateConflictError for the first condition that does
// not hold. A broker that does not support Conditions, Key or Headers rejects a commit that has them.
//
// After an error that matches ErrOutcomeUnknown, a commit can be repeated without the risk of a duplicate only if it
// has an ExpectedOffset, or a condition on the version of a key that it changes.
func (c *Client) Commit(ctx context.Context, s Stream, commit Commit) (uint64, error) {
	m := &wire.Commit{StreamRef: c.streamRef(s), EntityKey: commit.EntityKey, Event: commit.Event, ExpectedOffset: commit.ExpectedOffset}
	for _, change := range commit.Changes {
		op := wire.StateChange{Op: wire.StatePut, Key: change.Key, Value: change.Value}
		if change.Delete {
			op.Op, op.Value = wire.StateDelete, nil
		} else if op.Value == nil {
			op.Value = []byte{}
		}
		m.Changes = append(m.Changes, op)
	}
	var request wire.ShardRequest = m
	if len(commit.Conditions) > 0 || commit.Key != nil || len(commit.Headers) > 0 {
		request = &wire.CommitIf{Commit: *m, Conditions: encodeConditions(commit.Conditions), Key: commit.Key, Headers: encodeHeaders(commit.Headers)}
	}
	ok, err := call[*wire.CommitOK](ctx, c, request)
	if err != nil {
		return 0, err
	}
	return ok.Offset, nil
}

func encodeConditions(conditions []StateCondition) (encoded []wire.StateCondition) {
	for _, c := range conditions {
		condition := wire.StateCondition{Key: c.Key, Absent: c.Absent}
		if !c.Absent || c.Version != 0 { // the broker rejects a condition that has both
			condition.Version = &c.Version
		}
		encoded = append(encoded, condition)
	}
	return encoded
}

func encodeHeaders(headers []Header) (encoded wire.Headers) {
	for _, h := range headers {
		encoded = encoded.Append(h.Name, h.Value)
	}
	return encoded
}

// StateValue is one key of a shard's state.
type StateValue struct {
	// Found reports whether the key exists. Version is then the offset of the commit that wrote Value.
	Found   bool
	Value   []byte
	Version uint64
	// AsOf is the offset of the shard's newest commit, or nil if it has none.
	AsOf *uint64
}

// Unchanged returns the condition that key, from which v was read, still has v's version or still does not exist.
func (v StateValue) Unchanged(key string) StateCondition {
	return StateCondition{Key: key, Version: v.Version, Absent: !v.Found}
}

// State reads a key from the shard that entityKey selects. The result reflects every acknowledged or delivered commit.
func (c *Client) State(ctx context.Context, s Stream, entityKey []byte, key string) (StateValue, error) {
	v, err := call[*wire.StateValue](ctx, c, &wire.StateGet{StreamRef: c.streamRef(s), EntityKey: entityKey, Key: key})
	if err != nil {
		return StateValue{}, err
	}
	return StateValue{Found: v.Value != nil, Value: v.Value, Version: deref(v.Version), AsOf: v.AsOf}, nil
}

// PublishIf atomically appends payloads to a shard if the shard's next offset equals expected. Otherwise it stores
// nothing and returns an *OffsetMismatchError.
func (c *Client) PublishIf(ctx context.Context, s Stream, shard uint32, expected uint64, payloads ...[]byte) error {
	return c.publishIf(ctx, s, shard, expected, wire.RecordsOf(payloads...))
}

// PublishMessagesIf is like PublishIf, but also stores each message's key and headers. The keys do not affect routing.
// A broker that cannot store keys and headers rejects the call. A tombstone or a message with an ID is rejected too.
func (c *Client) PublishMessagesIf(ctx context.Context, s Stream, shard uint32, expected uint64, messages ...Message) error {
	records := wire.Records{Count: uint32(len(messages))}
	hasMetadata := slices.ContainsFunc(messages, func(m Message) bool { return m.hasAttributes() })
	for _, m := range messages {
		if m.Tombstone {
			return &UnsupportedError{What: "tombstones in a conditional publish"}
		}
		records.Bytes = wire.AppendRecord(records.Bytes, m.Payload)
		if hasMetadata {
			records.Meta = records.Meta.Append(1, wire.Attributes{Keyed: m.keyed(), Key: m.Key, Headers: encodeHeaders(m.Headers), ID: []byte(m.ID)})
		}
	}
	return c.publishIf(ctx, s, shard, expected, records)
}

func (c *Client) publishIf(ctx context.Context, s Stream, shard uint32, expected uint64, records wire.Records) error {
	_, err := call[*wire.PublishOK](ctx, c, &wire.PublishIf{StreamRef: c.streamRef(s), Shard: &shard, ExpectedOffset: expected, Records: records})
	return err
}

// Trim selects the records to remove from a shard.
type Trim struct {
	Shard uint32
	// Before is the first offset to retain.
	Before uint64
	// ExpectedOffset, if set, makes the trim fail unless this is the shard's next offset.
	ExpectedOffset *uint64
	// Headers is opaque data that is returned in CursorError.TrimHeaders. For example, it can name a snapshot of the
	// removed records.
	Headers []byte
}

// Trim permanently removes a shard's records below t.Before and returns the shard's first readable offset. A trim that
// removes records occupies one offset. It returns an *OffsetMismatchError if t.ExpectedOffset does not match.
func (c *Client) Trim(ctx context.Context, s Stream, t Trim) (oldest uint64, err error) {
	ok, err := call[*wire.TrimOK](ctx, c, &wire.TrimBefore{
		StreamRef: c.streamRef(s), Shard: t.Shard, Before: t.Before, Headers: t.Headers,
		ExpectedOffset: deref(t.ExpectedOffset), Unconditional: t.ExpectedOffset == nil,
	})
	if err != nil {
		return 0, err
	}
	return ok.Oldest, nil
}
