package groups

import (
	"bytes"
	"errors"
	"slices"

	"felix.dev/felix/internal/shardstate"
)

var machine = shardstate.Register(shardstate.MachineGroups, replace).WithGrowth(growth)

// errConflict rejects a command that was derived from an outdated group.
var errConflict = errors.New("groups: the group has changed")

// The kinds of command: replace only a group's progress, or its dead letters too. The values are stored.
const (
	replaceProgress = 1
	replaceAll      = 2
)

func replaceCommand(old *shardstate.State, name string, next encodedGroup) *shardstate.Command {
	kind := uint64(replaceAll)
	if dead, _ := old.Get(shardstate.TableDeadLetters, name); bytes.Equal(dead.Value, next.deadLetters) {
		kind, next.deadLetters = replaceProgress, nil
	}
	progress, _ := old.Get(shardstate.TableGroups, name)
	header := appendUvarints(nil, kind, progress.Version, uint64(len(name)), uint64(len(next.progress)))
	return &shardstate.Command{Machine: machine, Data: slices.Concat(header, []byte(name), next.progress, next.deadLetters)}
}

// replace is a compare-and-swap of one group. Replicas do not interpret the value, so delivery rules can change between releases.
func replace(tx *shardstate.Tx, data []byte) (any, error) {
	d := decoder{rest: data}
	kind, version, nameLen, progressLen := d.readAtMost(replaceAll), d.uint64(), d.readAtMost(maxNameBytes), d.readAtMost(uint64(len(data)))
	if d.failed || kind == 0 || nameLen+progressLen > uint64(len(d.rest)) {
		return nil, errors.New("groups: malformed command")
	}
	name, values := string(d.rest[:nameLen]), d.rest[nameLen:]
	old, exists := tx.Get(shardstate.TableGroups, name)
	if old.Version != version {
		return nil, errConflict
	}
	if !exists && tx.Len(shardstate.TableGroups) >= maxGroups {
		return nil, limitError("too_many_groups", "the shard has %d consumer groups; delete one first", maxGroups)
	}
	version = max(version, tx.Revision()) + 1 // exceed every earlier version, even if the group was recreated
	set := func(table shardstate.Table, value []byte) {
		if len(value) == 0 {
			tx.Delete(table, name)
		} else {
			tx.Put(table, name, value, version)
		}
	}
	set(shardstate.TableGroups, values[:progressLen])
	if kind == replaceAll {
		set(shardstate.TableDeadLetters, values[progressLen:])
	}
	return version, nil
}

// growth implements shardstate.GrowthFunc. Only creating a group counts, so existing groups can poll and acknowledge while
// memory is exhausted. maxOpen and maxDeadLetters limit their size.
func growth(_ *shardstate.State, data []byte) int64 {
	d := decoder{rest: data}
	if _, version := d.uint64(), d.uint64(); version != 0 {
		return 0
	}
	return shardstate.EntryMemory(0, len(data))
}
