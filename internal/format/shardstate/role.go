package shardstate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// ErrRole rejects a write to a standby whose sender has seen another role than the shard's.
var ErrRole = errors.New("the shard's role has changed")

// Role specifies whether a shard is a standby, which only copies a shard of another cluster.
type Role struct {
	Standby bool
	// Epoch orders the changes of the role. It is 0 before the first.
	Epoch uint64
}

// Role returns the shard's role.
func (s *State) Role() Role {
	e, _ := s.Get(TableShard, KeyRole)
	return Role{Standby: len(e.Value) == 1 && e.Value[0] == 1, Epoch: e.Version}
}

// Role returns the role after the batch's commands so far.
func (b *Batch) Role() Role { return b.state.Role() }

// CheckStandby returns an error that wraps ErrRole unless r is a standby in the given epoch.
func (r Role) CheckStandby(epoch uint64) error {
	if r != (Role{Standby: true, Epoch: epoch}) {
		return fmt.Errorf("%w: want a standby in epoch %d, got standby=%t in epoch %d", ErrRole, epoch, r.Standby, r.Epoch)
	}
	return nil
}

// Command returns the command that stores r, unless the shard has reached r.Epoch. Its result is the shard's end.
func (r Role) Command() Command {
	data := []byte{0}
	if r.Standby {
		data[0] = 1
	}
	return Command{Machine: roleMachine, Appends: true, Data: binary.BigEndian.AppendUint64(data, r.Epoch)}
}

var roleMachine = Register(MachineRole, func(tx *Tx, data []byte) (any, error) {
	if len(data) != 9 || data[0] > 1 {
		return nil, fmt.Errorf("%w: malformed role", ErrCorrupt)
	}
	if epoch := binary.BigEndian.Uint64(data[1:]); epoch > tx.Role().Epoch {
		if data[0] == 0 {
			tx.Delete(TableShard, KeyComplete)
			tx.Delete(TableShard, KeyCopy)
		} else if !tx.Role().Standby {
			tx.Put(TableShard, KeyComplete, nil, tx.End())
		}
		tx.Put(TableShard, KeyRole, data[:1], epoch)
	}
	return tx.End(), nil
})

// IgnoresRole reports whether a standby executes the machine's commands without Command.OnStandby.
func (id MachineID) IgnoresRole() bool {
	return id == MachineRole || id == MachineOnStandby || id == MachineSealEpoch
}

// OnStandby returns a command that executes c only on a standby in the given epoch. It cannot append records.
func (c Command) OnStandby(epoch uint64) Command {
	if !c.Machine.IgnoresRole() {
		c.Data = append(binary.BigEndian.AppendUint64([]byte{byte(c.Machine)}, epoch), c.Data...)
		c.Machine = onStandbyMachine
	}
	return c
}

func parseOnStandby(data []byte) (c Command, epoch uint64, ok bool) {
	if len(data) < 9 {
		return c, 0, false
	}
	c = Command{Machine: MachineID(data[0]), Data: data[9:]}
	return c, binary.BigEndian.Uint64(data[1:]), c.Machine.Registered() && !c.Machine.IgnoresRole()
}

var onStandbyMachine = Register(MachineOnStandby, func(tx *Tx, data []byte) (any, error) {
	c, epoch, ok := parseOnStandby(data)
	if !ok {
		return nil, fmt.Errorf("%w: malformed command for a standby", ErrCorrupt)
	}
	if err := tx.Role().CheckStandby(epoch); err != nil {
		return nil, err
	}
	result, err := machines[c.Machine](tx, c.Data)
	if err == nil && (tx.records.Count > 0 || tx.isControl || tx.Role().CheckStandby(epoch) != nil) {
		return nil, errors.New("shardstate: a command for a standby cannot append records or change the role")
	}
	return result, err
}).WithGrowth(func(s *State, data []byte) int64 {
	if c, _, ok := parseOnStandby(data); ok {
		return c.Growth(s)
	}
	return 0
})

// IsLocal reports whether c describes the shard's part in a mirror, or depends on the records of other shards. Backups
// and copies of the state must omit it.
func (c Change) IsLocal() bool {
	return c.Table == TableShard && slices.Contains([]string{KeyRole, KeySource, KeyCopyCleaned, KeyRecoveries, KeyCopy, KeyComplete, KeyKept}, c.Key)
}
