package statecopy

import (
	"errors"

	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/format/shardstate"
)

var machine = shardstate.Register(shardstate.MachineCopyState, apply).WithGrowth(growth)

// errOutdated rejects a command if the shard's cursor has changed since the command was derived.
var errOutdated = errors.New("statecopy: the standby has changed")

// A command is the cursor to store, followed by changes.
func parseCommand(data []byte) (cursor, []shardstate.Change, error) {
	d := codec.Decoder{Rest: data}
	next := readCursor(&d)
	changes, err := shardstate.ParseChanges(d.Rest)
	if err != nil || d.Failed {
		return cursor{}, nil, ErrMalformed
	}
	return next, changes, nil
}

func apply(tx *shardstate.Tx, data []byte) (any, error) {
	next, changes, err := parseCommand(data)
	if err != nil {
		return nil, err
	}
	if storedCursor(tx.State).sequence+1 != next.sequence {
		return nil, errOutdated
	}
	tx.Put(shardstate.TableShard, shardstate.KeyCopy, next.encode(), 0)
	tx.Delete(shardstate.TableShard, shardstate.KeyComplete)
	for _, c := range changes {
		tx.Apply(c)
	}
	return nil, nil //nolint:nilnil // the command has no result
}

func growth(s *shardstate.State, data []byte) int64 {
	_, changes, _ := parseCommand(data) // the machine rejects a malformed command
	if n := len(changes); n > 0 && isShardOwn(changes[n-1]) {
		changes = changes[:n-1] // a promotion must succeed while memory is exhausted
	}
	return s.ChangesGrowth(changes)
}
