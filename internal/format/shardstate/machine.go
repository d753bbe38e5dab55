package shardstate

import (
	"context"
	"fmt"
)

// MachineID identifies a [Machine] in Raft entries. The values are part of the stored format.
type MachineID uint8

// The IDs of the state machines.
const (
	MachineLoad      MachineID = 1
	MachineCommit    MachineID = 2
	MachinePublishIf MachineID = 3
	MachineTrim      MachineID = 4
	MachineGroups    MachineID = 5
	MachineCache     MachineID = 6
	MachineCommitIf  MachineID = 9

	MachineGroupPatch MachineID = 24

	MachinePublishWithIDs MachineID = 16
	MachineExpireIDs      MachineID = 17

	MachineKafkaOffsets MachineID = 32

	MachineCutProducers MachineID = 48
	MachineSealEpoch    MachineID = 49
	MachineCompact      MachineID = 50
	MachineRole         MachineID = 51
	MachineOnStandby    MachineID = 52
	MachineFollow       MachineID = 53
	MachineCopyState    MachineID = 56
	MachineKeep         MachineID = 57
	MachineBarrier      MachineID = 58
)

// Machine is a state machine function that executes one command. Every replica runs it, including during log replay, so
// its effect must depend only on tx and data and must be the same in every release. An error discards the transaction.
// Only the submitter receives the result or error, which must not alias data.
type Machine func(tx *Tx, data []byte) (result any, err error)

var machines [256]Machine

// Register installs a Machine and returns id, or panics if id is taken. Call it in a package-level var declaration.
func Register(id MachineID, m Machine) MachineID {
	if id.Registered() {
		panic(fmt.Sprintf("shardstate: machine %d is registered twice", id))
	}
	machines[id] = m
	return id
}

// Registered reports whether Register has installed a Machine with this ID.
func (id MachineID) Registered() bool { return machines[id] != nil }

// Command is the input of one transaction.
type Command struct {
	Machine MachineID
	// Appends permits Tx.Append and Tx.Next. Only such commands are ordered with publishes.
	Appends bool
	// Privileged lets a restore use as much memory as a start can load. It affects only admission and is not stored.
	Privileged bool
	// Epoch is the epoch of the stream in which a write was routed to the shard, or 0 if no seal applies to the command.
	Epoch uint32
	// Data must not change until the command completes.
	Data []byte
}

// View is a shard's committed state at one moment. It never changes and can be retained.
type View struct {
	*State
	// Next is the committed mark. The state reflects exactly the records below it.
	Next uint64
	// Epoch changes whenever another broker may have executed commands. Anything that a leader cached from a view with
	// a different Epoch is stale.
	Epoch uint64
}

// Store executes the commands of one shard.
type Store interface {
	// Submit queues a command without blocking. Commands with the same value of Appends execute in submission order.
	// The done callback is called once, after the outcome is durable and visible to ReadState. The callback may run
	// before Submit returns and must not block.
	Submit(c Command, done func(result any, err error))
	// ReadState returns a view that includes every command that completed before the call, on any broker.
	ReadState(ctx context.Context) (View, error)
}
