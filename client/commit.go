package client

import (
	"context"
	"fmt"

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

// Commit is an event together with changes to its shard's state.
type Commit struct {
	// EntityKey selects the shard like a routing key. All entities of a shard share one state map.
	EntityKey []byte
	Event     []byte
	// Changes are applied in order.
	Changes []StateChange
	// ExpectedOffset, if set, makes the commit fail unless the event would be stored at this offset.
	ExpectedOffset *uint64
}

// Commit atomically appends an event and applies its changes, and returns the event's offset. It returns an
// *OffsetMismatchError if ExpectedOffset does not match. After an error that matches ErrOutcomeUnknown, only a commit
// with an ExpectedOffset can be repeated without the risk of a duplicate.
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
	ok, err := call[*wire.CommitOK](ctx, c, m)
	if err != nil {
		return 0, err
	}
	return ok.Offset, nil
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
	_, err := call[*wire.PublishOK](ctx, c, &wire.PublishIf{
		StreamRef: c.streamRef(s), Shard: &shard, ExpectedOffset: expected, Records: wire.RecordsOf(payloads...),
	})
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
