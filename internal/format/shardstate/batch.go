package shardstate

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/tidwall/btree"

	"felix.dev/felix/broker/wire"
)

var (
	// ErrLimit rejects a command that exceeds a size limit of this package.
	ErrLimit = errors.New("shard state limit exceeded")
	// ErrLogFull rejects a command that appends records to a full shard.
	ErrLogFull = errors.New("shardstate: the shard is full")
)

// Change sets or deletes a key.
type Change struct {
	Table Table
	Key   string
	Entry
	Deleted bool
}

// IsMessageID reports whether c belongs to the message IDs. Its Version is then the offset of a record.
func (c Change) IsMessageID() bool {
	return c.Table == TableMessageIDs || c.Table == TableMessageIDAges
}

// IsKafkaOffset reports whether c is the committed offset of a Kafka group.
func (c Change) IsKafkaOffset() bool { return c.Table == TableKafkaOffsets }

// Input is the context that a store supplies to a command.
type Input struct {
	Next       uint64 // the shard's next offset
	TimeMicros int64
	Full       bool // the log has reached its size limit and accepts no events
	// StartsGeneration reports that the store writes a generation-start record at Next-1 if the command appends.
	StartsGeneration bool
}

// Outcome is the effect of a command. If Err is set, the command had no effect.
type Outcome struct {
	Result any
	Err    error
	// Records are to be appended at Input.Next.
	Records wire.Records
	// Control means that the command appends a control record, which uses one offset but carries no event.
	Control bool
}

// Batch derives a new state from an existing one. Abandoning a batch has no effect.
type Batch struct {
	state   *State
	copied  [Tables]bool
	changes []Change
	records []byte // buffer for the records that the batch's commands append
	tx      Tx
}

var batchPool = sync.Pool{New: func() any { return new(Batch) }}

// Release does not recycle a batch whose buffers exceed these sizes.
const (
	maxPooledChanges     = 1 << 10
	maxPooledRecordBytes = 256 << 10
)

// Begin starts a batch based on s. Batches whose states derive from one another must not be used concurrently.
func (s *State) Begin() *Batch {
	b := batchPool.Get().(*Batch) //nolint:errcheck // the pool holds nothing else
	b.state = new(State)
	if s != nil {
		*b.state = *s
	}
	return b
}

// Run executes a command on the batch's state. If the command fails or exceeds a limit, its changes are rolled back.
func (b *Batch) Run(c Command, in Input) Outcome {
	if !c.Machine.Registered() {
		return Outcome{Err: fmt.Errorf("shardstate: unknown machine %d", c.Machine)}
	}
	if !c.Appends {
		in.Next = 0
	}
	tx, first := &b.tx, len(b.changes)
	*tx = Tx{State: b.state, batch: b, in: in, replaced: tx.replaced[:0]}
	result, err := machines[c.Machine](tx, c.Data)
	if err == nil {
		err = tx.validate(c, b.changes[first:])
	}
	if err != nil {
		for i, change := range slices.Backward(b.changes[first:]) {
			b.set(change.Table, change.Key, tx.replaced[i])
		}
		b.changes = b.changes[:first]
		return Outcome{Err: err}
	}
	if len(b.changes) > first {
		b.state.revision++
	}
	return Outcome{Result: result, Records: tx.records, Control: tx.isControl}
}

// Changes returns the changes of all commands so far, in order.
func (b *Batch) Changes() []Change { return b.changes }

// Load applies a stored change without adding it to Changes or advancing the revision. It copies the value.
func (b *Batch) Load(c Change) {
	if c.Deleted {
		b.set(c.Table, c.Key, nil)
	} else {
		b.set(c.Table, c.Key, newHashedEntry(c.Table, c.Key, c.Entry))
	}
}

// Memory returns the heap that the batch's state uses so far.
func (b *Batch) Memory() int64 { return b.state.memory }

// SetRevision sets the revision of a loaded state.
func (b *Batch) SetRevision(revision uint64) { b.state.revision = revision }

// Finish ends the batch and returns the new state.
func (b *Batch) Finish() *State { return b.state }

// Release lets a later batch reuse the memory of b, its changes and its records. The finished state remains valid.
func (b *Batch) Release() {
	if cap(b.changes) > maxPooledChanges || cap(b.records) > maxPooledRecordBytes {
		return
	}
	clear(b.changes[:cap(b.changes)])
	*b = Batch{changes: b.changes[:0], records: b.records[:0]}
	batchPool.Put(b)
}

func newHashedEntry(t Table, key string, e Entry) *hashedEntry {
	e.Value = append(make([]byte, 0, len(e.Value)), e.Value...)
	return &hashedEntry{e, hashEntry(t, key, e)}
}

// set replaces an entry, or deletes it if e is nil. It returns the previous entry, or nil if there was none.
func (b *Batch) set(id Table, key string, e *hashedEntry) (old *hashedEntry) {
	t := &b.state.tables[id]
	if t.tree == nil {
		t.tree = btree.NewMap[string, *hashedEntry](treeDegree)
	} else if !b.copied[id] {
		t.tree = treeOf(*t).Copy()
	}
	b.copied[id] = true
	if e == nil {
		old, _ = treeOf(*t).Delete(key)
	} else {
		old, _ = treeOf(*t).Set(key, e)
		t.bytes += int64(len(key) + len(e.Value) + EntryOverhead)
		b.state.sum += e.hash
		added := EntryMemory(len(key), len(e.Value))
		t.memory += added
		b.state.memory += added
	}
	if old != nil {
		t.bytes -= int64(len(key) + len(old.Value) + EntryOverhead)
		b.state.sum -= old.hash
		freed := EntryMemory(len(key), len(old.Value))
		t.memory -= freed
		b.state.memory -= freed
		b.state.retired += freed
	}
	b.state.retired += nodeMemory
	return old
}
