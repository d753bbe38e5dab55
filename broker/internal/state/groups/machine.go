package groups

import (
	"errors"
	"math"

	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/format/groupformat"
	"felix.dev/felix/internal/format/shardstate"
)

var machine = shardstate.Register(shardstate.MachineGroupPatch, applyPatch).WithGrowth(patchGrowth)

// errConflict rejects a command that was derived from an outdated group.
var errConflict = errors.New("groups: the group has changed")

// patch is a conditional change of one group in format version 2. Replicas do not interpret the values, so delivery
// rules can change between releases.
type patch struct {
	// growth is the memory that a new group or new dead letters need. Other changes do not count, so that existing groups
	// can poll and acknowledge while memory is exhausted. group.affordable limits their size.
	growth  uint64
	version uint64 // the expected version of the header; 0 for a missing group
	clear   bool   // first delete the group's pages and dead letters
	name    string
	header  []byte // empty to delete the group
	changes []byte // see appendChange
}

// appendChange encodes a change of the group's entry with the given subkey. An empty value deletes the entry.
func appendChange(b []byte, table shardstate.Table, subkey string, value []byte) []byte {
	return codec.AppendField(append(append(b, byte(table)), subkey...), value)
}

func (p *patch) command() *shardstate.Command {
	b := codec.AppendUvarints(make([]byte, 0, len(p.name)+len(p.header)+len(p.changes)+32), p.growth, p.version, bit(p.clear))
	b = codec.AppendField(codec.AppendField(b, []byte(p.name)), p.header)
	return &shardstate.Command{Machine: machine, Data: append(b, p.changes...)}
}

func applyPatch(tx *shardstate.Tx, data []byte) (any, error) {
	d := codec.Decoder{Rest: data}
	p := patch{growth: d.Uvarint(), version: d.Uvarint(), clear: d.Bool(), name: string(d.Field()), header: d.Field()}
	if d.Failed {
		return nil, errMalformedCommand
	}
	version, err := nextVersion(tx, p.name, p.version)
	if err != nil {
		return nil, err
	}
	if p.clear {
		clearGroup(tx, p.name)
	}
	set := func(table shardstate.Table, key string, value []byte) {
		tx.Apply(shardstate.Change{Table: table, Key: key, Entry: shardstate.Entry{Value: value, Version: version}, Deleted: len(value) == 0})
	}
	set(shardstate.TableGroups, p.name, p.header)
	for len(d.Rest) > groupformat.SubkeyLen {
		table, key := shardstate.Table(d.Rest[0]), d.Rest[1:1+groupformat.SubkeyLen]
		d.Rest = d.Rest[1+groupformat.SubkeyLen:]
		value := d.Field()
		if d.Failed || key[0] != 0 || table != shardstate.TableGroupAcks && table != shardstate.TableDeadLetters {
			return nil, errMalformedCommand
		}
		set(table, p.name+string(key), value)
	}
	if d.End(errCorrupt) != nil {
		return nil, errMalformedCommand
	}
	return version, nil
}

var errMalformedCommand = errors.New("groups: malformed command")

// nextVersion checks that a group has the expected version and may be stored, and returns its new version.
func nextVersion(tx *shardstate.Tx, name string, expected uint64) (uint64, error) {
	old, exists := tx.Get(shardstate.TableGroups, name)
	if old.Version != expected {
		return 0, errConflict
	}
	if !exists && tx.Len(shardstate.TableGroups) >= maxGroups {
		return 0, limitError("too_many_groups", "the shard has %d consumer groups; delete one first", maxGroups)
	}
	return max(expected, tx.Revision()) + 1, nil // exceed every earlier version, even if the group was recreated
}

func clearGroup(tx *shardstate.Tx, name string) {
	tx.Delete(shardstate.TableDeadLetters, name) // the dead letters of format version 1
	for _, table := range [...]shardstate.Table{shardstate.TableGroupAcks, shardstate.TableDeadLetters} {
		var keys []string
		for key := range tx.Prefix(table, name+"\x00") {
			keys = append(keys, key)
		}
		for _, key := range keys {
			tx.Delete(table, key)
		}
	}
}

// patchGrowth implements shardstate.GrowthFunc.
func patchGrowth(_ *shardstate.State, data []byte) int64 {
	d := codec.Decoder{Rest: data}
	return int64(d.AtMost(math.MaxInt64))
}
