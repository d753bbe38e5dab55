package groups

import (
	"bytes"
	"slices"

	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/format/shardstate"
)

var machineV1 = shardstate.Register(shardstate.MachineGroups, replace).WithGrowth(replaceGrowth)

// The kinds of command: replace only a group's progress, or its dead letters too. The values are stored.
const (
	replaceProgress = 1
	replaceAll      = 2
)

func replaceCommand(old *shardstate.State, name string, next encodedV1) *shardstate.Command {
	kind := uint64(replaceAll)
	if dead, _ := old.Get(shardstate.TableDeadLetters, name); bytes.Equal(dead.Value, next.deadLetters) {
		kind, next.deadLetters = replaceProgress, nil
	}
	progress, _ := old.Get(shardstate.TableGroups, name)
	header := codec.AppendUvarints(nil, kind, progress.Version, uint64(len(name)), uint64(len(next.progress)))
	return &shardstate.Command{Machine: machineV1, Data: slices.Concat(header, []byte(name), next.progress, next.deadLetters)}
}

// replace is a compare-and-swap of one group in format version 1.
func replace(tx *shardstate.Tx, data []byte) (any, error) {
	d := codec.Decoder{Rest: data}
	kind, version, nameLen, progressLen := d.AtMost(replaceAll), d.Uvarint(), d.AtMost(maxNameBytes), d.AtMost(uint64(len(data)))
	if d.Failed || kind == 0 || nameLen+progressLen > uint64(len(d.Rest)) {
		return nil, errMalformedCommand
	}
	name, values := string(d.Rest[:nameLen]), d.Rest[nameLen:]
	version, err := nextVersion(tx, name, version)
	if err != nil {
		return nil, err
	}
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

// replaceGrowth implements shardstate.GrowthFunc. Only creating a group counts, so existing groups can poll and acknowledge while
// memory is exhausted. maxOpen and maxDeadLetters limit their size.
func replaceGrowth(_ *shardstate.State, data []byte) int64 {
	d := codec.Decoder{Rest: data}
	if _, version := d.Uvarint(), d.Uvarint(); version != 0 {
		return 0
	}
	return shardstate.EntryMemory(0, len(data))
}
